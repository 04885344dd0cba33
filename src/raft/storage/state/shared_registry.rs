//! This node's copy of the registry: the state machine writes it, everything else reads it.

use std::{
    io,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use parking_lot::RwLock;
use tokio::sync::{Notify, mpsc, oneshot};

use super::view::{AppliedState, StateView};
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

/// The outcome of applying one entry.
#[derive(Debug, Default)]
pub(in crate::raft) struct EntryApplied {
    /// One reply per command.
    pub(in crate::raft) replies: Vec<Reply>,
    pub(in crate::raft) changes: Vec<Change>,
    pub(in crate::raft) events: Vec<DistributedEvent>,
}

/// Asks for a verified copy of a damaged room snapshot. The sender is dropped if no node has one.
pub(in crate::raft) type CopyRequest = (Arc<SavedRoom>, oneshot::Sender<Bytes>);

/// The node's registry. Cheap to clone.
#[derive(Debug, Clone)]
pub struct SharedRegistry {
    state: Arc<RwLock<StateView>>,
    events: EventHub,
    /// The end of the log at the start. The stored commit index may be older than what was applied.
    replayed_until: Option<LogId>,
    pub(in crate::raft) dir: Arc<DataDir>,
    pub(in crate::raft) packs: Arc<Packs>,
    pub(in crate::raft) snapshots: Arc<Snapshots>,
    /// Wakes the writer of the packs.
    pub(super) pack_work: Arc<Notify>,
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
            state: Arc::new(RwLock::new(state)),
            events,
            replayed_until,
            dir: Arc::clone(&snapshots.dir),
            packs: Arc::clone(&snapshots.packs),
            snapshots: Arc::new(snapshots),
            pack_work: Arc::default(),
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
        read(&self.state.read().registry)
    }

    pub(super) fn read_state<T>(&self, read: impl FnOnce(&StateView) -> T) -> T {
        read(&self.state.read())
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
            let state = &mut *self.state.write();
            self.dir.check_open()?;
            let EntryApplied { replies, changes, events } = change(state);
            state.applied.last_applied = Some(log_id);
            for change in changes {
                self.note(change, state);
            }
            (replies, events, state.registry.last_index())
        };
        // A later leader may have replaced the end of that log.
        let is_replay = self.replayed_until.is_some_and(|last| log_id <= last && log_id.index <= last.index);
        self.events.publish_applied(index, events, is_replay);
        Ok(replies)
    }

    fn note(&self, change: Change, state: &mut StateView) {
        match change {
            Change::SnapshotSaved { room_id, index, bytes } => {
                // A later command of the same entry may have replaced it.
                let Some(meta) = state.registry.snapshot_meta(&room_id).filter(|meta| meta.index == index) else {
                    return;
                };
                let room = SavedRoom::in_memory(room_id, index, meta.crc32, bytes);
                self.packs.enqueue(&room);
                state.rooms.insert(room);
                self.pack_work.notify_one();
            }
            Change::SnapshotDropped { index, .. } => {
                state.rooms.remove(index);
                self.pack_work.notify_one();
            }
            _ => {}
        }
    }

    /// Writes a Raft snapshot of `view` to this node's disk. openraft learns of it when it next builds a snapshot.
    ///
    /// # Errors
    /// File system errors. The former snapshot is intact, and the node can go on.
    pub async fn save(&self, view: StateView) -> io::Result<()> {
        let snapshots = Arc::clone(&self.snapshots);
        self.dir.write(move || snapshots.write(&view)).await.inspect(|()| self.pack_work.notify_one())
    }

    /// Replaces the whole state at once, and returns the former one.
    pub(super) fn replace(&self, state: StateView) -> StateView {
        let revision = Revision { index: state.registry.last_index(), ordinal: u32::MAX };
        let former = std::mem::replace(&mut *self.state.write(), state);
        self.events.skip_to(revision.index);
        self.events.lag(revision);
        former
    }
}
