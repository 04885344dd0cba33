//! Opens a disk image after a power cut and reads its state.

use std::path::Path;

use openraft::{
    RaftLogReader,
    storage::{RaftLogStorage, RaftStateMachine},
};
use roomraft::{
    internals::{EntryPayload, Storage, StorageError},
    registry::{Record, Registry},
};

use super::{
    plan::{Log, State},
    writer,
};
use crate::storage::helpers;

/// The state read from a data directory.
#[derive(Debug, Clone)]
pub(crate) struct Found {
    /// State right after opening the storage.
    pub(crate) opened: State,
    /// State after openraft's startup.
    pub(crate) started: State,
    /// What the storage reports about damaged rooms.
    pub(crate) problems: Vec<String>,
}

/// Opens a data directory and reads all of it, like a node that starts and then follows a leader.
///
/// # Errors
/// Fails if the storage refuses to open.
///
/// # Panics
/// If the stored entries do not produce the expected registry.
pub(crate) async fn look(folder: &Path, log_file_bytes: usize) -> Result<Found, StorageError> {
    let storage = writer::open(folder, log_file_bytes).await?;
    let opened = state(&storage).await;
    let mut problems = check_state(&storage, opened.applied).await;
    helpers::start(&storage).await;
    let started = state(&storage).await;
    problems.extend(check_state(&storage, started.applied).await);
    let last = started.log.next_index().checked_sub(1);
    if let Some(last) = last.filter(|last| Some(*last) > started.applied) {
        writer::commit(&storage, last).await;
        problems.extend(check_state(&storage, Some(last)).await);
    }
    Ok(Found { opened, started, problems })
}

async fn state(storage: &Storage) -> State {
    let mut log = storage.log();
    let purged = log.get_log_state().await.expect("read").last_purged_log_id;
    let purged = purged.map(|log_id| (log_id.leader_id.term, log_id.index));
    let vote = log.read_vote().await.expect("read").map(|vote| (vote.leader_id.term, vote.committed));
    let mut entries = std::collections::BTreeMap::new();
    for found in log.try_get_log_entries(..).await.expect("read") {
        let (term, index) = (found.log_id.leader_id.term, found.log_id.index);
        assert_eq!(found, writer::entry(term, index), "the content of entry {index}");
        entries.insert(index, term);
    }
    let snapshot = storage.state_machine().get_current_snapshot().await.expect("read");
    State {
        log: Log { vote, purged, entries },
        applied: storage.registry().last_applied().map(|log_id| log_id.index),
        snapshot: snapshot.and_then(|snapshot| snapshot.meta.last_log_id).map(|log_id| log_id.index),
        cluster: storage.identity().cluster_id,
    }
}

/// Asserts that the stored registry equals a reference registry built in memory from the same commands.
/// Returns the reports of damaged rooms.
async fn check_state(storage: &Storage, applied: Option<u64>) -> Vec<String> {
    let mut expected = Registry::default();
    for index in 0..applied.map_or(0, |last| last + 1) {
        if let EntryPayload::Normal(batch) = helpers::entry(index).payload {
            batch.commands().expect("plain data").iter().for_each(|command| drop(expected.apply(command)));
        }
    }
    assert_eq!(helpers::image(storage), expected.records().collect::<Vec<Record>>(), "{applied:?} applied");
    helpers::check_rooms(storage).await
}
