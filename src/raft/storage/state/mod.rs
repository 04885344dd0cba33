//! The Raft state machine: it applies committed entries, and nothing else, to the registry.
//!
//! Each applied entry gives replies for the callers, changes for the store, and events for the
//! subscribers. The state machine makes no decisions of its own.

pub(in crate::raft) mod clean_mark;
mod large_values;
pub(in crate::raft) mod pending;
pub(in crate::raft) mod restore;
pub(in crate::raft) mod shared_registry;
pub(in crate::raft) mod store;
pub(in crate::raft) mod view;
pub(in crate::raft) mod write_behind;

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use futures_util::{Stream, StreamExt};
use openraft::{
    OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine},
};
use parking_lot::Mutex;

use self::{
    restore::{fill, new_store},
    shared_registry::{EntryApplied, SharedRegistry},
    store::AppliedState,
    view::StateView,
};
use super::snapshots::{Snapshot, SnapshotFolder, snapshot_file::SnapshotFile};
use crate::{
    codec::CodecError,
    raft::types::{EntryPayload, LogId, SnapshotMeta, StoredMembership, TypeConfig},
    registry::{AnyCommand, Applied, Registry},
    util::threads,
};

/// The state machine of a node. Cheap to clone: clones share one state.
#[derive(Debug, Clone)]
pub struct StateMachine {
    data_dir: Arc<PathBuf>,
    registry: SharedRegistry,
    snapshots: SnapshotFolder,
    current: CurrentSnapshot,
}

/// The newest Raft snapshot.
pub(in crate::raft) type CurrentSnapshot = Arc<Mutex<Option<(SnapshotMeta, SnapshotFile)>>>;

impl StateMachine {
    pub(in crate::raft) fn new(
        data_dir: &Path,
        registry: SharedRegistry,
        snapshots: SnapshotFolder,
        current: Option<(SnapshotMeta, SnapshotFile)>,
    ) -> Self {
        let current = Arc::new(Mutex::new(current));
        Self { data_dir: Arc::new(data_dir.to_owned()), registry, snapshots, current }
    }

    /// Returns the size in bytes of the newest Raft snapshot, 0 if there is none.
    pub(in crate::raft) fn snapshot_bytes(&self) -> u64 {
        self.current.lock().as_ref().map_or(0, |(_, file)| file.length())
    }

    /// Whether the newest Raft snapshot is known to be damaged on the disk.
    pub(in crate::raft) fn snapshot_is_damaged(&self) -> bool {
        self.current.lock().as_ref().is_some_and(|(_, file)| file.is_damaged())
    }
}

/// Makes `file` the current Raft snapshot, unless the current one is newer.
fn keep_newer(current: &CurrentSnapshot, meta: &SnapshotMeta, file: &SnapshotFile) {
    let mut current = current.lock();
    if current.as_ref().is_none_or(|(present, _)| present.last_log_id <= meta.last_log_id) {
        *current = Some((meta.clone(), file.clone()));
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    threads::blocking(work).await.map_err(io::Error::other)?
}

fn apply_all(registry: &mut Registry, commands: &[AnyCommand]) -> EntryApplied {
    let mut all = EntryApplied::default();
    for command in commands {
        let Applied { reply, changes, events } = command.apply_to(registry);
        all.replies.push(reply);
        all.changes.extend(changes);
        all.events.extend(events);
    }
    all
}

fn unknown_operation(log_id: LogId, error: &CodecError) -> io::Error {
    let problem = format!(
        "entry {} of the log cannot be applied ({error}): run the same version as the other nodes",
        log_id.index
    );
    io::Error::new(io::ErrorKind::InvalidData, problem)
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let AppliedState { last_applied, membership } = self.registry.applied();
        Ok((last_applied, membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let log_id = entry.log_id;
            let replies = match entry.payload {
                EntryPayload::Normal(batch) => {
                    let commands = batch.commands().map_err(|error| unknown_operation(log_id, &error))?;
                    self.registry.apply(log_id, |core| apply_all(&mut core.registry, &commands))?
                }
                EntryPayload::Membership(membership) => self.registry.apply(log_id, |core| {
                    core.applied.membership = StoredMembership::new(Some(log_id), membership);
                    EntryApplied::default()
                })?,
                EntryPayload::Blank => self.registry.apply(log_id, |_| EntryApplied::default())?,
            };
            if let Some(responder) = responder {
                responder.send(replies);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let (snapshots, current) = (self.snapshots.clone(), Arc::clone(&self.current));
        SnapshotBuilder { view: Arc::new(StateView::new(&self.registry)), snapshots, current }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        let (data_dir, snapshots) = (Arc::clone(&self.data_dir), self.snapshots.clone());
        let last = meta.last_log_id;
        let (restored, file) = blocking(move || {
            let restored = fill(new_store(&data_dir)?, &snapshot)?;
            if restored.applied.last_applied != last {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "the snapshot is not the one announced"));
            }
            File::open(snapshot.path())?.sync_all()?;
            Ok((restored, snapshots.keep(snapshot.path(), last)?))
        })
        .await
        .map_err(|error| self.snapshots.note_failure(error))?;
        self.registry.replace(restored);
        keep_newer(&self.current, meta, &file);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.current.lock().clone().map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}

/// A copy of the state, from which a Raft snapshot is built while the state machine continues.
#[derive(Debug)]
pub struct SnapshotBuilder {
    view: Arc<StateView>,
    snapshots: SnapshotFolder,
    current: CurrentSnapshot,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let meta = self.view.meta();
        let (view, snapshots, covered) = (Arc::clone(&self.view), self.snapshots.clone(), meta.clone());
        let file = blocking(move || snapshots.write(&covered, |writer| view.write(writer))).await?;
        keep_newer(&self.current, &meta, &file);
        tracing::info!(index = ?meta.last_log_id.map(|log_id| log_id.index), bytes = file.length(), "made a Raft snapshot");
        Ok(Snapshot { meta, snapshot: file })
    }
}
