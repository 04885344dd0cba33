//! References to room snapshots.

use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use parking_lot::Mutex;

use super::pack::{Extent, Location};
use crate::{
    model::RoomId,
    raft::storage::snapshots::format::{SnapshotItem, room_frame_bytes},
};

/// One version of a room's snapshot. All views of the state share it, so they all see when it is moved or repaired.
#[derive(Debug)]
pub(in crate::raft) struct SavedRoom {
    pub(in crate::raft) room_id: RoomId,
    /// The index of the command that saved it. No command saves two rooms.
    pub(in crate::raft) index: u64,
    pub(in crate::raft) crc32: u32,
    pub(super) size: u64,
    /// Its length in a pack or a full Raft snapshot.
    pub(in crate::raft) frame_bytes: u64,
    pub(super) place: Mutex<Place>,
}

#[derive(Debug, Clone)]
pub(super) enum Place {
    Memory(Bytes),
    Pack(Arc<Extent>),
}

impl SavedRoom {
    pub(in crate::raft) fn in_memory(room_id: RoomId, index: u64, crc32: u32, bytes: Bytes) -> Arc<Self> {
        let room = Self::unplaced(room_id, index, crc32, bytes.len() as u64);
        *room.place.lock() = Place::Memory(bytes);
        room
    }

    /// The caller must set `place`.
    pub(super) fn unplaced(room_id: RoomId, index: u64, crc32: u32, size: u64) -> Arc<Self> {
        let (frame_bytes, place) = (room_frame_bytes(&room_id, index, size), Place::Memory(Bytes::new()).into());
        Arc::new(Self { room_id, index, crc32, size, frame_bytes, place })
    }

    pub(super) fn place(&self) -> Place {
        self.place.lock().clone()
    }

    /// Returns its position on disk; `None` if it is not written yet.
    pub(in crate::raft) fn location(&self) -> Option<Location> {
        match &*self.place.lock() {
            Place::Memory(_) => None,
            Place::Pack(extent) => Some(extent.location()),
        }
    }

    /// Returns it as an item of a pack or a full Raft snapshot.
    pub(in crate::raft) fn item(&self, bytes: Bytes) -> SnapshotItem {
        SnapshotItem::RoomBytes { room_id: self.room_id.clone(), index: self.index, bytes }
    }

    /// Takes room snapshots until they have a total of `bytes`.
    pub(in crate::raft) fn batch(rooms: &mut dyn Iterator<Item = Arc<Self>>, bytes: u64) -> Vec<Arc<Self>> {
        let (mut batch, mut total) = (Vec::new(), 0);
        while total < bytes
            && let Some(room) = rooms.next()
        {
            total += room.frame_bytes;
            batch.push(room);
        }
        batch
    }

    /// Whether `bytes` are an intact copy.
    pub(in crate::raft) fn matches(&self, bytes: &[u8]) -> bool {
        bytes.len() as u64 == self.size && crc32fast::hash(bytes) == self.crc32
    }
}

/// The room snapshots of one registry, by index. Cloning takes constant time.
#[derive(Debug, Clone, Default)]
pub(in crate::raft) struct SavedRooms {
    by_index: OrdMap<u64, Arc<SavedRoom>>,
    bytes: u64,
}

impl SavedRooms {
    pub(in crate::raft) fn insert(&mut self, room: Arc<SavedRoom>) {
        self.bytes += room.frame_bytes;
        self.bytes -= self.by_index.insert(room.index, room).map_or(0, |replaced| replaced.frame_bytes);
    }

    pub(in crate::raft) fn remove(&mut self, index: u64) {
        self.bytes -= self.by_index.remove(&index).map_or(0, |removed| removed.frame_bytes);
    }

    pub(in crate::raft) fn get(&self, index: u64) -> Option<&Arc<SavedRoom>> {
        self.by_index.get(&index)
    }

    /// Iterates in the order of saving.
    pub(in crate::raft) fn iter(&self) -> impl Iterator<Item = &Arc<SavedRoom>> {
        self.by_index.values()
    }

    /// Returns the total length of their frames.
    pub(in crate::raft) fn bytes(&self) -> u64 {
        self.bytes
    }
}
