//! Changes of the state machine that are not in the store yet.
//!
//! Only the key of a changed record is kept here. The record is read from the registry when it is written, so many
//! changes of one record cost one write. Room snapshots are kept here until they are in the store; those that are
//! dropped before that are never written.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;

use crate::{model::RoomId, registry::Change};

/// The key of a room's snapshot: the room, and the index of the command that saved it.
pub(in crate::raft) type RoomBytesKey = (RoomId, u64);
/// Snapshots of rooms in memory.
pub(in crate::raft) type RoomBytesMap = Arc<BTreeMap<RoomBytesKey, Bytes>>;

/// The state machine's changes since the last write to the store.
#[derive(Debug, Default)]
pub(in crate::raft) struct Pending {
    /// Whether any entry was applied, even one that changed nothing.
    touched: bool,
    dirty: BTreeSet<Change>,
    fresh: BTreeMap<RoomBytesKey, Bytes>,
    /// Room snapshots that are being written to the store. Reads use this map until the write completes.
    flushing: RoomBytesMap,
    dropped: BTreeSet<RoomBytesKey>,
    /// Number of Raft snapshots being built from the store. Room snapshots are not deleted while this is above zero.
    builds: usize,
    dropped_later: BTreeSet<RoomBytesKey>,
}

/// The changes of one write to the store.
#[derive(Debug)]
pub(in crate::raft) struct PendingBatch {
    pub(in crate::raft) dirty: BTreeSet<Change>,
    pub(in crate::raft) saved: RoomBytesMap,
    pub(in crate::raft) dropped: BTreeSet<RoomBytesKey>,
}

impl Pending {
    /// Adds the changes of an applied entry; returns whether it is the first entry since the last write.
    pub(in crate::raft) fn note(&mut self, changes: Vec<Change>) -> bool {
        for change in changes {
            match change {
                Change::SnapshotSaved { room_id, index, bytes } => {
                    self.fresh.insert((room_id, index), bytes);
                }
                Change::SnapshotDropped { room_id, index } => self.drop_room_bytes((room_id, index)),
                record => {
                    self.dirty.insert(record);
                }
            }
        }
        !std::mem::replace(&mut self.touched, true)
    }

    fn drop_room_bytes(&mut self, key: RoomBytesKey) {
        if self.fresh.remove(&key).is_some() {
            return;
        }
        if self.builds > 0 {
            self.dropped_later.insert(key);
        } else {
            self.dropped.insert(key);
        }
    }

    /// Returns the bytes of a room's snapshot, if they are not in the store yet.
    pub(in crate::raft) fn room_bytes(&self, key: &RoomBytesKey) -> Option<Bytes> {
        self.fresh.get(key).or_else(|| self.flushing.get(key)).cloned()
    }

    /// Takes all changes since the last write, if any. Call [`mark_written`](Self::mark_written) when they are written.
    pub(in crate::raft) fn take(&mut self) -> Option<PendingBatch> {
        if !std::mem::take(&mut self.touched) {
            return None;
        }
        self.flushing = Arc::new(std::mem::take(&mut self.fresh));
        Some(PendingBatch {
            dirty: std::mem::take(&mut self.dirty),
            saved: Arc::clone(&self.flushing),
            dropped: std::mem::take(&mut self.dropped),
        })
    }

    /// Records that the last batch from `take` has been written to the store.
    pub(in crate::raft) fn mark_written(&mut self) {
        self.flushing = RoomBytesMap::default();
    }

    /// Begins the build of a Raft snapshot; returns the room snapshots that are not in the store yet.
    pub(in crate::raft) fn begin_build(&mut self) -> [RoomBytesMap; 2] {
        self.builds += 1;
        [Arc::new(self.fresh.clone()), Arc::clone(&self.flushing)]
    }

    /// Records that a Raft snapshot build has ended. Returns whether the store's writer task must be woken.
    pub(in crate::raft) fn end_build(&mut self) -> bool {
        self.builds = self.builds.saturating_sub(1);
        if self.builds > 0 || self.dropped_later.is_empty() {
            return false;
        }
        self.dropped.append(&mut self.dropped_later);
        !std::mem::replace(&mut self.touched, true)
    }

    /// Drops all pending changes after the registry and the store were replaced. Raft snapshot builds that read the old
    /// store continue.
    pub(in crate::raft) fn reset(&mut self) {
        *self = Self { builds: self.builds, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room_id() -> RoomId {
        RoomId::new("arena-1").expect("an id")
    }

    fn saved(index: u64) -> Change {
        Change::SnapshotSaved { room_id: room_id(), index, bytes: Bytes::from_static(b"state") }
    }

    fn dropped(index: u64) -> Change {
        Change::SnapshotDropped { room_id: room_id(), index }
    }

    #[test]
    fn room_snapshot_is_not_written_if_dropped_before_the_flush() {
        let mut pending = Pending::default();
        assert!(pending.note(vec![saved(1)]));
        assert!(!pending.note(vec![saved(2), dropped(1)]));
        let batch = pending.take().expect("touched");
        assert_eq!(batch.saved.keys().map(|key| key.1).collect::<Vec<_>>(), [2]);
        assert!(batch.dropped.is_empty());
        assert!(pending.room_bytes(&(room_id(), 2)).is_some(), "it is read from here until it is written");
        pending.mark_written();
        assert!(pending.room_bytes(&(room_id(), 2)).is_none());
        assert!(pending.take().is_none());
    }

    #[test]
    fn deletes_are_deferred_during_a_snapshot_build() {
        let mut pending = Pending::default();
        pending.note(vec![saved(1)]);
        pending.take();
        pending.mark_written();
        pending.begin_build();
        pending.note(vec![dropped(1)]);
        assert!(pending.take().expect("touched").dropped.is_empty());
        assert!(pending.end_build(), "there is something to write");
        assert_eq!(pending.take().expect("touched").dropped.len(), 1);
    }
}
