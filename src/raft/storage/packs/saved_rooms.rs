//! The index of room snapshots.

use std::sync::Arc;

use imbl::OrdMap;

use super::pack::SavedRoom;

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
