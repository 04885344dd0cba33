//! One pack file, and the room snapshots that it holds.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::PathBuf,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::compaction::PackUsage;
use crate::{
    model::RoomId,
    platform::files::write_at,
    raft::storage::snapshots::format::{Location, SnapshotItem, room_frame_bytes},
};

/// The size at which a pack is sealed.
pub(super) const PACK_BYTES: u64 = 8 * 1024 * 1024;
/// The age from which a pack is rewritten for any dead bytes, so that deleted rooms leave the disk.
const AGE_MAX: Duration = Duration::from_hours(24);

/// A file of room snapshots. It is not deleted while anything but the list of packs holds a reference to it.
#[derive(Debug)]
pub(in crate::raft) struct Pack {
    pub(super) number: u64,
    pub(super) path: PathBuf,
    length: AtomicU64,
    /// The total length of its [`Extent`]s.
    used: AtomicU64,
    /// Whether the file is synced and never written again.
    is_sealed: AtomicBool,
    old_at: Instant,
    rooms: Mutex<Vec<Weak<SavedRoom>>>,
}

impl Pack {
    /// Describes a sealed file.
    pub(super) fn existing(number: u64, path: PathBuf, length: u64, age: Duration) -> Self {
        let old_at = Instant::now() + AGE_MAX.saturating_sub(age);
        let rooms = Mutex::default();
        Self { number, path, length: length.into(), used: 0.into(), is_sealed: true.into(), old_at, rooms }
    }

    pub(super) fn empty(number: u64, path: PathBuf) -> Self {
        Self { is_sealed: false.into(), ..Self::existing(number, path, 0, Duration::ZERO) }
    }

    pub(super) fn length(&self) -> u64 {
        self.length.load(Relaxed)
    }

    pub(super) fn usage(&self, now: Instant) -> PackUsage {
        PackUsage {
            number: self.number,
            length: self.length(),
            used: self.used.load(Relaxed),
            is_sealed: self.is_sealed.load(Relaxed),
            is_old: self.old_at <= now,
        }
    }

    /// Returns the room snapshots that are still stored here.
    pub(super) fn rooms(&self) -> Vec<Arc<SavedRoom>> {
        let mut rooms: Vec<_> = self.rooms.lock().iter().filter_map(Weak::upgrade).collect();
        rooms.retain(|room| room.location().is_some_and(|location| location.pack == self.number));
        rooms
    }
}

/// The bytes of a pack that one room snapshot occupies. They are dead once this is dropped.
#[derive(Debug)]
pub(in crate::raft) struct Extent {
    pub(in crate::raft) pack: Arc<Pack>,
    offset: u64,
    length: u64,
}

impl Extent {
    pub(super) fn new(pack: &Arc<Pack>, offset: u64, room: &Arc<SavedRoom>) -> Arc<Self> {
        pack.used.fetch_add(room.frame_bytes, Relaxed);
        pack.rooms.lock().push(Arc::downgrade(room));
        Arc::new(Self { pack: Arc::clone(pack), offset, length: room.frame_bytes })
    }

    pub(in crate::raft) fn location(&self) -> Location {
        Location { pack: self.pack.number, offset: self.offset }
    }

    /// Reads the last `size` bytes of the frame, which are the room snapshot. Blocks on I/O.
    pub(super) fn read(&self, size: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(size).map_err(io::Error::other)?];
        let mut file = File::open(&self.pack.path)?;
        file.seek(SeekFrom::Start(self.offset + self.length - size))?;
        file.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

impl Drop for Extent {
    fn drop(&mut self) {
        self.pack.used.fetch_sub(self.length, Relaxed);
    }
}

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
        let frame_bytes = room_frame_bytes(&room_id, index, size);
        let place = Place::Memory(Bytes::new()).into();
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
        let mut batch = Vec::new();
        let mut total = 0;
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

/// A pack that is open for appending. The methods block on I/O.
#[derive(Debug)]
pub(super) struct OpenPack {
    pub(super) pack: Arc<Pack>,
    pub(super) file: File,
}

impl OpenPack {
    pub(super) fn append(&self, room: &Arc<SavedRoom>, frame: &[u8]) -> io::Result<Arc<Extent>> {
        let offset = self.pack.length();
        if let Err(error) = write_at(&self.file, frame, offset) {
            // If this fails too, the next frame overwrites the partial one.
            let _ = self.file.set_len(offset);
            return Err(error);
        }
        self.pack.length.fetch_add(frame.len() as u64, Relaxed);
        Ok(Extent::new(&self.pack, offset, room))
    }

    pub(super) fn seal(self) -> io::Result<()> {
        self.file.sync_all()?;
        self.pack.is_sealed.store(true, Relaxed);
        Ok(())
    }
}
