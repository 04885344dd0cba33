//! This node's copy of the registry: the state machine writes it, everything else reads it.

use std::{io, sync::Arc};

use bytes::Bytes;
use parking_lot::RwLock;
use tokio::sync::{mpsc, oneshot};

use super::{
    clean_mark::CleanMark,
    pending::{Pending, PendingBatch, RoomBytesMap},
    restore::Restored,
    store::{AppliedState, Store},
};
use crate::{
    adapter::EventHub,
    model::{DistributedEvent, Revision, RoomId},
    raft::types::LogId,
    registry::{Change, Registry, Reply, SnapshotMeta},
    util::threads,
};

/// The registry in memory, and its changes that are not in the store yet. It is used under a lock.
#[derive(Debug)]
pub(in crate::raft) struct Core {
    pub(in crate::raft) registry: Registry,
    pub(in crate::raft) applied: AppliedState,
    pub(in crate::raft) pending: Pending,
    pub(in crate::raft) store: Arc<Store>,
    /// The store's write failure, if any. A failure stops the node.
    pub(in crate::raft) failure: Option<String>,
    /// Whether the node is stopping: further entries are applied after the next start.
    closed: bool,
}

/// The outcome of applying one entry.
#[derive(Debug, Default)]
pub(in crate::raft) struct EntryApplied {
    /// One reply per command.
    pub(in crate::raft) replies: Vec<Reply>,
    pub(in crate::raft) changes: Vec<Change>,
    pub(in crate::raft) events: Vec<DistributedEvent>,
}

/// A message to the task that writes the store.
#[derive(Debug)]
pub(in crate::raft) enum Order {
    /// There is something to write.
    Changed,
    /// Write all pending changes, report back, and end.
    Stop(oneshot::Sender<()>),
}

/// The input for one write to the store: the changed keys, and the registry that holds their new values.
#[derive(Debug)]
pub(in crate::raft) struct Unwritten {
    pub(in crate::raft) batch: PendingBatch,
    pub(in crate::raft) registry: Registry,
    pub(in crate::raft) applied: AppliedState,
    pub(in crate::raft) store: Arc<Store>,
}

/// The node's registry. Cheap to clone.
#[derive(Debug, Clone)]
pub struct SharedRegistry {
    core: Arc<RwLock<Core>>,
    writer: mpsc::UnboundedSender<Order>,
    events: EventHub,
}

impl Core {
    pub(in crate::raft) fn new(restored: Restored) -> Self {
        let Restored { registry, applied, store } = restored;
        Self { registry, applied, pending: Pending::default(), store: Arc::new(store), failure: None, closed: false }
    }

    /// Switches to a new store. The old store is deleted when its last reference is dropped, since a Raft snapshot
    /// build may still be reading it.
    pub(in crate::raft) fn replace_store(&mut self, store: Store) {
        store.set_temporary(false);
        self.store.set_temporary(true);
        self.store = Arc::new(store);
    }

    pub(in crate::raft) fn take_unwritten(&mut self) -> Option<Unwritten> {
        let batch = self.pending.take()?;
        let (registry, applied) = (self.registry.clone(), self.applied.clone());
        Some(Unwritten { batch, registry, applied, store: Arc::clone(&self.store) })
    }
}

impl SharedRegistry {
    pub(in crate::raft) fn new(
        core: Arc<RwLock<Core>>,
        writer: mpsc::UnboundedSender<Order>,
        events: EventHub,
    ) -> Self {
        Self { core, writer, events }
    }

    /// Returns a point-in-time copy of the registry, in constant time.
    pub fn view(&self) -> Registry {
        self.core.read().registry.clone()
    }

    /// Reads from the registry without a clone. `read` must be short: no entry is applied meanwhile.
    pub fn read<T>(&self, read: impl FnOnce(&Registry) -> T) -> T {
        read(&self.core.read().registry)
    }

    /// Returns the log id of the last applied entry.
    pub fn last_applied(&self) -> Option<LogId> {
        self.core.read().applied.last_applied
    }

    /// Describes the faults of this node's files, each with its remedy. Called every second, so it must not block.
    #[expect(clippy::unused_self, reason = "every fault of the storage stops the node")]
    pub(in crate::raft) fn storage_problems(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns how many damaged room snapshots this node has repaired since its start.
    #[expect(clippy::unused_self, reason = "every fault of the storage stops the node")]
    pub(in crate::raft) fn repaired_rooms(&self) -> u64 {
        0
    }

    /// Returns the store's write failure, if any.
    pub(in crate::raft) fn failure(&self) -> Option<String> {
        self.core.read().failure.clone()
    }

    /// Returns the size in bytes of the stored records and room snapshots, which approximates a Raft snapshot's size.
    pub(in crate::raft) fn live_bytes(&self) -> u64 {
        self.core.read().store.live_bytes()
    }

    /// Returns the encoded snapshot of a room, with its metadata.
    ///
    /// # Errors
    /// Disk errors; `InvalidData` if the snapshot is missing or damaged.
    pub async fn load_snapshot(&self, room_id: &RoomId) -> io::Result<Option<(SnapshotMeta, Bytes)>> {
        // Retry, because a newer snapshot may replace the one being read.
        for _ in 0..8 {
            let (meta, in_memory, store) = {
                let core = self.core.read();
                let Some(meta) = core.registry.snapshot_meta(room_id).cloned() else { return Ok(None) };
                let in_memory = core.pending.room_bytes(&(room_id.clone(), meta.index));
                (meta, in_memory, Arc::clone(&core.store))
            };
            let bytes = match in_memory {
                Some(bytes) => Some(bytes),
                None => stored_bytes(store, room_id.clone(), meta.index).await?,
            };
            match bytes {
                Some(bytes) if crc32fast::hash(&bytes) == meta.crc32 => return Ok(Some((meta, bytes))),
                Some(_) => {
                    let problem = format!("the snapshot of room {room_id} is damaged");
                    return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
                }
                None => tokio::task::yield_now().await,
            }
        }
        Err(io::Error::new(io::ErrorKind::InvalidData, format!("the snapshot of room {room_id} is missing")))
    }

    /// Applies one entry atomically: `change` changes the state and returns the outcome.
    pub(in crate::raft) fn apply(
        &self,
        log_id: LogId,
        change: impl FnOnce(&mut Core) -> EntryApplied,
    ) -> io::Result<Vec<Reply>> {
        let (replies, events, wake) = {
            let mut core = self.core.write();
            if let Some(failure) = &core.failure {
                return Err(io::Error::other(failure.clone()));
            }
            if core.closed {
                return Err(io::Error::other("the state machine is closed"));
            }
            let EntryApplied { replies, changes, events } = change(&mut core);
            core.applied.last_applied = Some(log_id);
            (replies, events, core.pending.note(changes))
        };
        self.events.publish(events);
        if wake {
            self.wake_writer();
        }
        Ok(replies)
    }

    pub(in crate::raft) fn applied(&self) -> AppliedState {
        self.core.read().applied.clone()
    }

    /// Returns the data needed to build a Raft snapshot. Call [`end_build`](Self::end_build) afterwards.
    pub(in crate::raft) fn begin_build(&self) -> (Registry, AppliedState, [RoomBytesMap; 2], Arc<Store>) {
        let mut core = self.core.write();
        let in_memory = core.pending.begin_build();
        (core.registry.clone(), core.applied.clone(), in_memory, Arc::clone(&core.store))
    }

    pub(in crate::raft) fn end_build(&self) {
        if self.core.write().pending.end_build() {
            self.wake_writer();
        }
    }

    /// Replaces the whole state at once, when a Raft snapshot is installed.
    pub(in crate::raft) fn replace(&self, restored: Restored) {
        let revision = Revision { index: restored.registry.last_index(), ordinal: u32::MAX };
        {
            let mut core = self.core.write();
            core.registry = restored.registry;
            core.applied = restored.applied;
            core.pending.reset();
            core.replace_store(restored.store);
        }
        self.events.lag(revision);
    }

    /// Writes all pending changes and stops the writer task. Returns the store and its clean-shutdown marker.
    pub(in crate::raft) async fn stop_writer(&self) -> io::Result<(Arc<Store>, CleanMark)> {
        let (done, ended) = oneshot::channel();
        let stopped = || io::Error::other("the store's writer has ended");
        self.core.write().closed = true;
        self.writer.send(Order::Stop(done)).map_err(|_| stopped())?;
        ended.await.map_err(|_| stopped())?;
        let core = self.core.read();
        match &core.failure {
            Some(failure) => Err(io::Error::other(failure.clone())),
            None => Ok((Arc::clone(&core.store), CleanMark::of(core.applied.last_applied, &core.registry))),
        }
    }

    fn wake_writer(&self) {
        // If the writer has ended, the next apply returns an error.
        let _ = self.writer.send(Order::Changed);
    }
}

async fn stored_bytes(store: Arc<Store>, room_id: RoomId, index: u64) -> io::Result<Option<Bytes>> {
    threads::blocking(move || store.room_bytes(&room_id, index)).await.map_err(io::Error::other)?
}
