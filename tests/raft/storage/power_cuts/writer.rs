//! The traced child process, which executes planned storage operations and reports its progress.

use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
};

use futures_util::stream;
use openraft::{
    RaftLogReader,
    storage::{IOFlushed, RaftLogStorage, RaftStateMachine},
    type_config::TypeConfigExt,
    vote::leader_id_adv::LeaderId,
};
use roomraft::{
    adapter::EventHub,
    internals::{Entry, LogId, Storage, StorageError, TypeConfig, Vote},
};
use serde::{Deserialize, Serialize};

use super::plan::Step;
use crate::{
    storage::helpers,
    time::{DAY, idle_after},
};

/// Environment variable that passes the recording directory to the child process.
pub(crate) const FOLDER: &str = "TEST_POWER_CUT_FOLDER";
/// Name of the data directory on the recorded disk.
pub(crate) const DATA: &str = "data";

/// The settings and storage operations that the test passes to the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Orders {
    pub(crate) log_file_bytes: usize,
    pub(crate) steps: Vec<Step>,
}

impl Orders {
    pub(crate) fn save(&self, folder: &Path) {
        fs::write(folder.join("orders"), serde_json::to_vec_pretty(self).expect("plain data")).expect("written");
    }

    pub(crate) fn exist(folder: &Path) -> bool {
        folder.join("orders").exists()
    }

    pub(crate) fn load(folder: &Path) -> Self {
        serde_json::from_slice(&fs::read(folder.join("orders")).expect("read")).expect("orders")
    }
}

/// Path of the leader's snapshot that covers the entries up to `index`.
pub(crate) fn leaders_snapshot(folder: &Path, index: u64) -> PathBuf {
    folder.join(format!("snapshot-{index}"))
}

/// A progress report from the process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Report {
    Begin(usize),
    /// Reports how many entries of the current append are durable so far.
    Entries(usize),
    End(usize),
}

pub(crate) async fn open(folder: &Path, log_file_bytes: usize) -> Result<Storage, StorageError> {
    Storage::open_with_log_files_of(folder, EventHub::default(), log_file_bytes).await
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: 7 }, index }
}

pub(crate) fn entry(term: u64, index: u64) -> Entry {
    Entry { log_id: log_id(term, index), ..helpers::entry(index) }
}

/// Executes the plan in `folder`, then exits without closing the storage.
pub(crate) async fn follow(folder: &Path) {
    let (orders, data) = (Orders::load(folder), folder.join("disk").join(DATA));
    let mut report = File::create(folder.join("report")).expect("made");
    let mut say = |what: Report| report.write_all(&serde_json::to_vec(&what).expect("plain data")).expect("written");
    let mut storage = open(&data, orders.log_file_bytes).await.expect("opened");
    helpers::start(&storage).await;
    for (at, step) in orders.steps.iter().enumerate() {
        say(Report::Begin(at));
        match step {
            Step::Append { term, from, to, apart } => {
                let entries: Vec<Entry> = (*from..=*to).map(|index| entry(*term, index)).collect();
                append(&storage, entries, *apart, |count| say(Report::Entries(count))).await;
            }
            Step::Reopen => {
                storage.close().await.expect("closed");
                storage = open(&data, orders.log_file_bytes).await.expect("opened");
                helpers::start(&storage).await;
            }
            other => run(&storage, other, folder).await,
        }
        say(Report::End(at));
    }
    std::process::exit(0);
}

/// Appends entries, and calls `durable` with the running total after each flush.
async fn append(storage: &Storage, entries: Vec<Entry>, apart: bool, mut durable: impl FnMut(usize)) {
    let calls = if apart { entries.into_iter().map(|entry| vec![entry]).collect() } else { vec![entries] };
    let mut waiting = Vec::new();
    for entries in calls {
        let (callback, told) = TypeConfig::oneshot();
        waiting.push((entries.len(), told));
        storage.log().append(entries, IOFlushed::signal(callback)).await.expect("appended");
    }
    let mut count = 0;
    for (entries, told) in waiting {
        told.await.expect("told").expect("durable");
        count += entries;
        durable(count);
    }
}

async fn run(storage: &Storage, step: &Step, folder: &Path) {
    let mut log = storage.log();
    match step {
        Step::Vote { term, committed } => {
            let vote = Vote { leader_id: LeaderId { term: *term, node_id: 7 }, committed: *committed };
            log.save_vote(&vote).await.expect("saved");
        }
        Step::Truncate { last } => {
            let last = log.try_get_log_entries(*last..=*last).await.expect("read").pop().map(|entry| entry.log_id);
            let last = last.or(log.get_log_state().await.expect("read").last_purged_log_id);
            log.truncate_after(last).await.expect("truncated");
        }
        Step::Commit { to } => commit(storage, *to).await,
        Step::BuildSnapshot => helpers::save_snapshot(storage).await,
        Step::PassDay => idle_after(DAY).await,
        Step::Purge { term, to } => log.purge(log_id(*term, *to)).await.expect("purged"),
        Step::InstallSnapshot { term, index } => {
            let bytes = fs::read(leaders_snapshot(folder, *index)).expect("read");
            helpers::install(storage, &bytes).await;
            log.purge(log_id(*term, *index)).await.expect("purged");
        }
        Step::NameCluster(cluster) => storage.save_cluster_id(cluster).expect("saved"),
        Step::Append { .. } | Step::Reopen => unreachable!("done elsewhere"),
    }
}

/// Commits and applies the log entries up to `to`.
pub(crate) async fn commit(storage: &Storage, to: u64) {
    let next = storage.registry().last_applied().map_or(0, |log_id| log_id.index + 1);
    let entries = storage.log().try_get_log_entries(next..=to).await.expect("read");
    assert_eq!(entries.len() as u64, to + 1 - next, "entries are missing between {next} and {to}");
    let last = entries.last().map(|entry| entry.log_id);
    let entries = entries.into_iter().map(|entry| Ok((entry, None)));
    storage.state_machine().apply(stream::iter(entries)).await.expect("applied");
    storage.log().save_committed(last).await.expect("saved");
}
