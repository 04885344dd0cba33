//! Builds a state from the items of a Raft snapshot or of sled.

use std::{collections::BTreeMap, fs::File, io, path::Path, sync::Arc};

use super::view::{AppliedState, StateView};
use crate::{
    model::RoomId,
    raft::storage::{
        closed_database::Database,
        data_dir::DataDir,
        packs::{Packs, SavedRoom, SavedRooms},
        snapshots::format::{Location, SnapshotItem, invalid, read_items},
    },
    registry::{ImageError, Record, Registry},
};

/// Collects items. Room snapshots are written to the packs at once. The methods block on I/O.
#[derive(Debug)]
pub(in crate::raft) struct Loader {
    packs: Arc<Packs>,
    /// Room snapshots that this node has already, and does not write again.
    held: SavedRooms,
    records: Vec<Record>,
    locations: BTreeMap<u64, Location>,
    imported: BTreeMap<u64, Arc<SavedRoom>>,
    missing: Vec<RoomId>,
}

impl Loader {
    pub(in crate::raft) fn new(packs: Arc<Packs>, held: SavedRooms) -> Self {
        Self {
            packs,
            held,
            records: Vec::new(),
            locations: BTreeMap::new(),
            imported: BTreeMap::new(),
            missing: Vec::new(),
        }
    }

    /// Loads a verified snapshot file.
    pub(in crate::raft) fn load(packs: Arc<Packs>, path: &Path) -> io::Result<StateView> {
        let mut loader = Self::new(packs, SavedRooms::default());
        let meta = read_items(&mut File::open(path)?, &mut |item| loader.take(item))?;
        loader.finish(meta.into())
    }

    /// Loads a copy of a verified database, and also returns the copy.
    pub(in crate::raft::storage) fn load_database(
        mut self,
        database: &Database,
        dir: &DataDir,
        applied: AppliedState,
    ) -> io::Result<(StateView, Database)> {
        let mut taken = Ok(());
        let (registry, copy) = database.read(dir, |items| {
            let record = |item| match item {
                Ok(SnapshotItem::Record(record)) => Some(record),
                other => {
                    taken = std::mem::replace(&mut taken, Ok(())).and(other.and_then(|item| self.take(item)));
                    None
                }
            };
            Registry::restore(items.filter_map(record))
        })?;
        taken?;
        Ok((self.with_rooms(registry, applied)?, copy))
    }

    /// Adds an item from this node's own disk.
    fn take(&mut self, item: SnapshotItem) -> io::Result<()> {
        match item {
            SnapshotItem::RoomLocation { index, location } => _ = self.locations.insert(index, location),
            SnapshotItem::MissingRoom(room_id) => self.missing.push(room_id),
            item => self.take_full(item)?,
        }
        Ok(())
    }

    /// Adds an item of a full snapshot.
    pub(in crate::raft) fn take_full(&mut self, item: SnapshotItem) -> io::Result<()> {
        match item {
            SnapshotItem::Record(record) => self.records.push(record),
            SnapshotItem::RoomBytes { room_id, index, bytes } => {
                let room = match self.held.get(index) {
                    Some(held) if self.packs.read(held).is_ok_and(|own| own == bytes) => Arc::clone(held),
                    _ => self.packs.import(room_id, index, bytes)?,
                };
                self.imported.insert(index, room);
            }
            _ => return Err(invalid("it refers to another node's files")),
        }
        Ok(())
    }

    /// Fails if the records are inconsistent, or a room's snapshot is missing.
    pub(in crate::raft) fn finish(mut self, applied: AppliedState) -> io::Result<StateView> {
        let registry = Registry::restore(std::mem::take(&mut self.records));
        self.with_rooms(registry, applied)
    }

    fn with_rooms(mut self, registry: Result<Registry, ImageError>, applied: AppliedState) -> io::Result<StateView> {
        let mut registry = registry.map_err(|error| invalid(&error.to_string()))?;
        for room_id in &self.missing {
            registry.forget_room(room_id);
        }
        let mut rooms = SavedRooms::default();
        for (room_id, meta) in registry.snapshots() {
            let located = self.locations.remove(&meta.index).map(|at| self.packs.existing(room_id, meta, at));
            let room = located.or_else(|| self.imported.remove(&meta.index));
            let room = room.filter(|room| room.room_id == *room_id && room.crc32 == meta.crc32);
            rooms.insert(room.ok_or_else(|| invalid(&format!("room {room_id} is missing or damaged")))?);
        }
        Ok(StateView { registry, applied, rooms })
    }
}
