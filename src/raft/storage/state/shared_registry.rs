//! This node's copy of the registry: the state machine writes it, everything else reads it.

use std::{
    collections::BTreeSet,
    io,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use parking_lot::RwLock;
use tokio::sync::{Notify, mpsc, oneshot};

use super::{store::AppliedState, view::StateView};
use crate::{
    adapter::EventHub,
    model::{DistributedEvent, Revision},
    raft::{
        storage::{
            data_dir::DataDir,
            packs::{Packs, SavedRoom, Usage},
            snapshots::Snapshots,
        },
        types::LogId,
    },
    registry::{Change, Registry, Reply},
};

#[derive(Debug)]
struct Core {
    state: StateView,
    /// `None` if nothing has changed since sled was last written.
    unwritten: Option<Unwritten>,
}

/// The keys that have changed since sled was last written. Many changes of one record cost one write.
#[derive(Debug, Default)]
pub(super) struct Unwritten {
    pub(super) records: BTreeSet<Change>,
    /// Ids of services' calls and of idempotency keys.
    pub(super) private: BTreeSet<Arc<str>>,
    /// Indexes of room snapshots that were moved or dropped.
    pub(super) locations: Vec<u64>,
    /// Whether the whole state was replaced.
    pub(super) is_everything: bool,
}

/// The outcome of applying one entry.
#[derive(Debug, Default)]
pub(in crate::raft) struct EntryApplied {
    /// One reply per command.
    pub(in crate::raft) replies: Vec<Reply>,
    pub(in crate::raft) changes: Vec<Change>,
    /// Ids of the services' calls and idempotency keys that have changed.
    pub(in crate::raft) private: Vec<Arc<str>>,
    pub(in crate::raft) events: Vec<DistributedEvent>,
}

/// Asks for a verified copy of a damaged room snapshot. The sender is dropped if no node has one.
pub(in crate::raft) type CopyRequest = (Arc<SavedRoom>, oneshot::Sender<Bytes>);

/// Wakes the background writers.
#[derive(Debug, Default)]
pub(super) struct Wakeups {
    pub(super) store: Notify,
    pub(super) packs: Notify,
}

/// The node's registry. Cheap to clone.
#[derive(Debug, Clone)]
pub struct SharedRegistry {
    core: Arc<RwLock<Core>>,
    events: EventHub,
    /// The end of the log at the start. The stored commit index may be older than what was applied.
    replayed_until: Option<LogId>,
    pub(in crate::raft) dir: Arc<DataDir>,
    pub(in crate::raft) packs: Arc<Packs>,
    pub(in crate::raft) snapshots: Arc<Snapshots>,
    pub(super) wakeups: Arc<Wakeups>,
    pub(super) copy_requests: Arc<OnceLock<mpsc::UnboundedSender<CopyRequest>>>,
}

impl SharedRegistry {
    pub(in crate::raft) fn new(
        state: StateView,
        snapshots: Snapshots,
        events: EventHub,
        replayed_until: Option<LogId>,
    ) -> Self {
        events.skip_to(state.registry.last_index());
        Self {
            core: Arc::new(RwLock::new(Core { state, unwritten: None })),
            events,
            replayed_until,
            dir: Arc::clone(&snapshots.dir),
            packs: Arc::clone(&snapshots.packs),
            snapshots: Arc::new(snapshots),
            wakeups: Arc::default(),
            copy_requests: Arc::default(),
        }
    }

    /// Returns a point-in-time copy of the registry, in constant time.
    pub fn view(&self) -> Registry {
        self.read(Registry::clone)
    }

    /// Returns a point-in-time copy of the registry and its room snapshots, in constant time.
    pub fn state(&self) -> StateView {
        self.read_state(StateView::clone)
    }

    /// Reads from the registry without a clone. `read` must be short: no entry is applied meanwhile.
    pub fn read<T>(&self, read: impl FnOnce(&Registry) -> T) -> T {
        read(&self.core.read().state.registry)
    }

    pub(super) fn read_state<T>(&self, read: impl FnOnce(&StateView) -> T) -> T {
        read(&self.core.read().state)
    }

    /// Returns the log id of the last applied entry.
    pub fn last_applied(&self) -> Option<LogId> {
        self.read_state(|state| state.applied.last_applied)
    }

    pub(in crate::raft) fn applied(&self) -> AppliedState {
        self.read_state(|state| state.applied.clone())
    }

    /// Returns the stored size of the current room snapshots.
    pub(in crate::raft) fn room_bytes(&self) -> u64 {
        self.read_state(|state| state.rooms.bytes())
    }

    pub(in crate::raft) fn pack_usage(&self) -> Usage {
        self.packs.usage(self.snapshots.status().current.map_or(0, |file| file.bytes))
    }

    /// Describes, for operators, the troubles of the disk that do not stop the node.
    pub fn storage_problems(&self) -> Vec<String> {
        let postponed = self.snapshots.status().postponed;
        let postponed = postponed.map(|cause| format!("no Raft snapshot can be written, so the log grows: {cause}"));
        let of_files = self.dir.file_problem.lock().clone();
        of_files.into_iter().chain(self.packs.damage.problem()).chain(postponed).collect()
    }

    /// Returns how many room snapshots this process has repaired from other nodes.
    pub fn repaired_rooms(&self) -> u64 {
        self.packs.repaired()
    }

    /// Applies one entry atomically: `change` changes the state and returns the outcome.
    pub(super) fn apply(
        &self,
        log_id: LogId,
        change: impl FnOnce(&mut StateView) -> EntryApplied,
    ) -> io::Result<Vec<Reply>> {
        let (replies, events, index) = {
            let Core { state, unwritten } = &mut *self.core.write();
            self.dir.check_open()?;
            let EntryApplied { replies, changes, private, events } = change(state);
            state.applied.last_applied = Some(log_id);
            let unwritten = self.touch(unwritten);
            unwritten.private.extend(private);
            for change in changes {
                self.note(change, state, unwritten);
            }
            (replies, events, state.registry.last_index())
        };
        // A later leader may have replaced the end of that log.
        let is_replay = self.replayed_until.is_some_and(|last| log_id <= last && log_id.index <= last.index);
        self.events.publish_applied(index, events, is_replay);
        Ok(replies)
    }

    fn note(&self, change: Change, state: &mut StateView, unwritten: &mut Unwritten) {
        match change {
            Change::SnapshotSaved { room_id, index, bytes } => {
                // A later command of the same entry may have replaced it.
                let Some(meta) = state.registry.snapshot_meta(&room_id).filter(|meta| meta.index == index) else {
                    return;
                };
                let room = SavedRoom::in_memory(room_id, index, meta.crc32, bytes);
                self.packs.enqueue(&room);
                state.rooms.insert(room);
                self.wakeups.packs.notify_one();
            }
            Change::SnapshotDropped { index, .. } => {
                state.rooms.remove(index);
                unwritten.locations.push(index);
                self.wakeups.packs.notify_one();
            }
            record => unwritten.records.extend([record]),
        }
    }

    fn touch<'a>(&self, unwritten: &'a mut Option<Unwritten>) -> &'a mut Unwritten {
        unwritten.get_or_insert_with(|| {
            self.wakeups.store.notify_one();
            Unwritten::default()
        })
    }

    /// Has the new locations of room snapshots written to sled.
    pub(super) fn note_moved(&self) {
        let moved = self.packs.take_moved();
        if !moved.is_empty() {
            self.touch(&mut self.core.write().unwritten).locations.extend(moved);
        }
    }

    /// Takes the changed keys, with the state that holds their new values.
    pub(super) fn take_unwritten(&self) -> (Unwritten, StateView) {
        let mut core = self.core.write();
        (core.unwritten.take().unwrap_or_default(), core.state.clone())
    }

    /// Writes a Raft snapshot of `view` to this node's disk. openraft learns of it when it next builds a snapshot.
    ///
    /// # Errors
    /// File system errors. The former snapshot is intact, and the node can go on.
    pub async fn save(&self, view: StateView) -> io::Result<()> {
        let snapshots = Arc::clone(&self.snapshots);
        self.dir.write(move || snapshots.write(&view)).await.inspect(|()| self.wakeups.packs.notify_one())
    }

    /// Replaces the whole state at once, and returns the former one.
    pub(super) fn replace(&self, state: StateView) -> StateView {
        let revision = Revision { index: state.registry.last_index(), ordinal: u32::MAX };
        let former = {
            let mut core = self.core.write();
            self.touch(&mut core.unwritten).is_everything = true;
            std::mem::replace(&mut core.state, state)
        };
        self.events.skip_to(revision.index);
        self.events.lag(revision);
        former
    }
}
