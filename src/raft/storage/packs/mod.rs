//! Room snapshots on disk, each stored once in an append-only file: a *pack*.
//!
//! A pack is a sequence of the frames that full Raft snapshots use for rooms. It has no index and is never scanned: the
//! checkpoint holds the locations, and the registry holds the checksums. Whatever the checkpoint does not refer
//! to is also in the log, so a crash may lose it.

mod compaction;
mod damage;
mod folder;
mod pack;
mod saved_rooms;

use std::{
    collections::{BTreeSet, VecDeque},
    io,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use parking_lot::Mutex;

pub(in crate::raft) use self::{
    compaction::Usage,
    pack::{Pack, SavedRoom},
    saved_rooms::SavedRooms,
};
use self::{
    damage::Damage,
    folder::PackFolder,
    pack::{Extent, OpenPack, PACK_BYTES, Place},
};
use super::{
    data_dir::DataDir,
    snapshots::format::{Location, frame},
};
use crate::{model::RoomId, registry::SnapshotMeta, util::open_files::shortage};

/// The name of the subdirectory.
pub(super) const FOLDER: &str = "packs";

/// All packs of a node.
#[derive(Debug)]
pub(in crate::raft) struct Packs {
    dir: Arc<DataDir>,
    folder: PackFolder,
    /// The pack for new saves, most of which are soon replaced.
    hot: Mutex<Option<OpenPack>>,
    /// The pack for moved and received room snapshots, most of which stay.
    cold: Mutex<Option<OpenPack>>,
    /// Room snapshots that are only in memory, with their lengths. Those that are dropped meanwhile are never written.
    queue: Mutex<VecDeque<(Weak<SavedRoom>, u64)>>,
    queued_bytes: AtomicU64,
    /// Serializes reads, so that restoring many rooms at once needs only one file descriptor.
    reading: Mutex<()>,
    pub(in crate::raft) damage: Damage,
    repaired: AtomicU64,
}

impl Packs {
    /// Blocks on I/O.
    pub(in crate::raft) fn open(dir: Arc<DataDir>) -> io::Result<Self> {
        let folder = PackFolder::open(dir.path.join(FOLDER))?;
        let (hot, cold, queue, queued_bytes, reading, damage, repaired) = Default::default();
        Ok(Self { dir, folder, hot, cold, queue, queued_bytes, reading, damage, repaired })
    }

    /// Returns a reference that keeps a pack from being deleted.
    pub(super) fn pin(&self, number: u64) -> Arc<Pack> {
        self.folder.get(number)
    }

    /// Returns a reference to a room snapshot that an earlier process has written.
    pub(super) fn existing(&self, room_id: &RoomId, meta: &SnapshotMeta, location: Location) -> Arc<SavedRoom> {
        let room = SavedRoom::unplaced(room_id.clone(), meta.index, meta.crc32, meta.size);
        let pack = self.folder.get(location.pack);
        *room.place.lock() = Place::Pack(Extent::new(&pack, location.offset, &room));
        if pack.length() < location.offset + room.frame_bytes {
            self.damage.note(&room, &pack.path, "its file is missing or too short");
        }
        room
    }

    /// Queues a room snapshot for [`write_queued`](Self::write_queued).
    pub(super) fn enqueue(&self, room: &Arc<SavedRoom>) {
        self.queued_bytes.fetch_add(room.frame_bytes, Relaxed);
        self.queue.lock().push_back((Arc::downgrade(room), room.frame_bytes));
    }

    pub(super) fn queued_bytes(&self) -> u64 {
        self.queued_bytes.load(Relaxed)
    }

    /// Writes the room snapshots that were queued before the call. Blocks on I/O.
    pub(super) fn write_queued(&self) -> io::Result<()> {
        let count = self.queue.lock().len();
        for _ in 0..count {
            let Some((room, bytes)) = self.queue.lock().pop_front() else { break };
            self.queued_bytes.fetch_sub(bytes, Relaxed);
            if let Some(room) = room.upgrade() {
                self.write(&room).inspect_err(|_| self.enqueue(&room))?;
            }
        }
        Ok(())
    }

    /// Writes a room snapshot unless it is in a pack already, and returns where it is. Blocks on I/O.
    pub(super) fn write(&self, room: &Arc<SavedRoom>) -> io::Result<Arc<Extent>> {
        let mut hot = self.hot.lock();
        match room.place() {
            Place::Pack(extent) => Ok(extent),
            Place::Memory(bytes) => self.append(&mut hot, room, bytes),
        }
    }

    /// Writes a room of a full Raft snapshot. Blocks on I/O.
    pub(super) fn import(&self, room_id: RoomId, index: u64, bytes: Bytes) -> io::Result<Arc<SavedRoom>> {
        let room = SavedRoom::unplaced(room_id, index, crc32fast::hash(&bytes), bytes.len() as u64);
        self.append(&mut self.cold.lock(), &room, bytes)?;
        Ok(room)
    }

    fn append(&self, open: &mut Option<OpenPack>, room: &Arc<SavedRoom>, bytes: Bytes) -> io::Result<Arc<Extent>> {
        if open.as_ref().is_some_and(|open| open.pack.length() >= PACK_BYTES) {
            self.seal(open)?;
        }
        let open = match open {
            Some(open) => open,
            None => open.insert(self.folder.create()?),
        };
        let extent = open.append(room, &frame(&room.item(bytes))?)?;
        *room.place.lock() = Place::Pack(Arc::clone(&extent));
        Ok(extent)
    }

    /// A failed sync stops the node: the kernel may have dropped the data, and would report a second sync as a success.
    fn seal(&self, open: &mut Option<OpenPack>) -> io::Result<()> {
        open.take().map_or(Ok(()), OpenPack::seal).inspect_err(|error| self.dir.fail_writing(FOLDER, error))
    }

    /// Makes everything durable that was written before the call. Blocks on I/O.
    pub(super) fn sync(&self) -> io::Result<()> {
        self.seal(&mut self.hot.lock())?;
        self.seal(&mut self.cold.lock())?;
        self.dir.sync_folder(FOLDER)
    }

    /// Reads and verifies a room snapshot. Blocks on I/O.
    ///
    /// # Errors
    /// `InvalidData` if it is damaged or unreadable; another kind if the process is out of file descriptors.
    pub(in crate::raft) fn read(&self, room: &Arc<SavedRoom>) -> io::Result<Bytes> {
        let extent = match room.place() {
            Place::Memory(bytes) => return Ok(bytes),
            Place::Pack(extent) => extent,
        };
        let read = {
            let _reading = self.reading.lock();
            extent.read(room.size)
        };
        let cause = match read {
            Ok(bytes) if room.matches(&bytes) => {
                self.damage.clear(room);
                return Ok(bytes.into());
            }
            Ok(_) => "its checksum does not match".to_owned(),
            Err(error) if shortage(&error.to_string()).is_some() => return Err(error),
            Err(error) => error.to_string(),
        };
        Err(self.damage.note(room, &extent.pack.path, &cause))
    }

    /// Replaces a damaged room snapshot with `bytes`, which the caller has verified.
    pub(super) fn repair(&self, room: &Arc<SavedRoom>, bytes: Bytes) {
        *room.place.lock() = Place::Memory(bytes);
        self.enqueue(room);
        if self.damage.clear(room) {
            self.repaired.fetch_add(1, Relaxed);
            tracing::warn!(room_id = %room.room_id, "repaired a room's snapshot from another node: check this disk");
        }
    }

    /// Returns the number of repairs since the start.
    pub(super) fn repaired(&self) -> u64 {
        self.repaired.load(Relaxed)
    }

    /// `checkpoint` is the size of the current checkpoint.
    pub(in crate::raft) fn usage(&self, checkpoint: u64) -> Usage {
        Usage { packs: self.folder.usage(), free: self.dir.free_bytes(), checkpoint }
    }

    /// Rewrites the pack that is most due, if any. Returns whether another call should follow at once. Blocks on I/O.
    pub(super) fn compact(&self, mut usage: Usage) -> io::Result<bool> {
        // A pack with a damaged room stays as it is, because it may be all that is left of that room.
        let damaged: BTreeSet<_> = self.damage.rooms().iter().filter_map(|room| Some(room.location()?.pack)).collect();
        usage.packs.retain(|pack| !damaged.contains(&pack.number));
        let wasteful = usage.wasteful();
        let Some(number) = wasteful.or_else(|| usage.overdue()) else { return Ok(false) };
        let rooms = self.folder.get(number).rooms();
        for room in &rooms {
            match self.read(room) {
                Ok(bytes) => drop(self.append(&mut self.cold.lock(), room, bytes)?),
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {}
                Err(error) => return Err(error),
            }
        }
        Ok(wasteful.is_some() && !rooms.is_empty())
    }

    /// Deletes the packs that neither the checkpoint nor any view of the state refers to. Blocks on I/O.
    pub(super) fn remove_unused(&self) {
        self.folder.remove_unused();
    }
}
