//! A point-in-time view of the state, which can be written out while the state machine keeps running.

use std::{
    io::{self, Write},
    sync::Arc,
};

use super::{
    pending::RoomBytesMap,
    shared_registry::SharedRegistry,
    store::{AppliedState, Store},
};
use crate::{
    raft::{
        storage::snapshots::{SnapshotItem, SnapshotWriter},
        types::SnapshotMeta,
    },
    registry::Registry,
};

/// The state as it was when the view was made.
#[derive(Debug)]
pub(in crate::raft) struct StateView {
    pub(in crate::raft) registry: Registry,
    applied: AppliedState,
    in_memory: [RoomBytesMap; 2],
    store: Arc<Store>,
    _build: BuildGuard,
}

/// While this guard exists, no room snapshot is deleted from the store.
#[derive(Debug)]
struct BuildGuard(SharedRegistry);

impl Drop for BuildGuard {
    fn drop(&mut self) {
        self.0.end_build();
    }
}

impl StateView {
    /// Captures the current state.
    pub(in crate::raft) fn new(shared: &SharedRegistry) -> Self {
        let (registry, applied, in_memory, store) = shared.begin_build();
        Self { registry, applied, in_memory, store, _build: BuildGuard(shared.clone()) }
    }

    /// Returns the Raft snapshot metadata for this view.
    pub(in crate::raft) fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.applied.last_applied, last_membership: self.applied.membership.clone() }
    }

    /// Writes every record and every room's snapshot. Blocks on the disk.
    pub(in crate::raft) fn write<W: Write>(&self, writer: &mut SnapshotWriter<W>) -> io::Result<()> {
        for record in self.registry.records() {
            writer.push(&SnapshotItem::Record(record))?;
        }
        for (room_id, meta) in self.registry.snapshots() {
            let key = (room_id.clone(), meta.index);
            let in_memory = self.in_memory.iter().find_map(|rooms| rooms.get(&key).cloned());
            let bytes = match in_memory {
                Some(bytes) => Some(bytes),
                None => self.store.room_bytes(&key.0, key.1)?,
            };
            let Some(bytes) = bytes.filter(|bytes| crc32fast::hash(bytes) == meta.crc32) else {
                let problem = format!("the snapshot of room {} is missing or damaged in the store", key.0);
                return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
            };
            writer.push(&SnapshotItem::RoomBytes { room_id: key.0, index: key.1, bytes })?;
        }
        Ok(())
    }
}
