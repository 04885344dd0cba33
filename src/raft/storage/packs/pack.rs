//! One pack file, and the writer that appends to it.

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

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{compaction::PackUsage, saved_room::SavedRoom};
use crate::platform::files::write_at;

/// The size at which a pack is sealed.
pub(super) const PACK_BYTES: u64 = 8 * 1024 * 1024;
/// The age from which a pack is rewritten for any dead bytes, so that deleted rooms leave the disk.
const AGE_MAX: Duration = Duration::from_hours(24);

/// The position of a room snapshot in the packs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Location {
    pub(in crate::raft) pack: u64,
    pub(in crate::raft) offset: u64,
}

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
        let (old_at, rooms) = (Instant::now() + AGE_MAX.saturating_sub(age), Mutex::default());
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
