//! Acknowledged writes must survive a process kill at any point.

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
};

use openraft::{RaftLogReader, storage::RaftLogStorage};

use super::helpers::{check_rooms, commit, entry, image, log_id, open, run, save_snapshot, start};
use crate::files::copy;

const FOLDER: &str = "TEST_CRASH_FOLDER";

/// The child process to be killed. Writes entries and prints each acknowledged index.
#[tokio::test]
#[ignore = "a child process of other tests"]
async fn writer_process() {
    let folder = std::env::var(FOLDER).expect("set by the parent test");
    let storage = open(Path::new(&folder)).await.expect("opened");
    start(&storage).await;
    let mut log = storage.log();
    let next = log.get_log_state().await.expect("read").last_log_id.map_or(0, |log_id| log_id.index + 1);
    // Like a new leader, commit the existing log entries before appending more.
    let unapplied = storage.registry().last_applied().map_or(0, |log_id| log_id.index + 1);
    if unapplied < next {
        commit(&storage, unapplied, next - 1).await;
    }
    for index in next.. {
        run(&storage, index, index).await;
        println!("acknowledged {index}");
        if index == next + 40 {
            save_snapshot(&storage).await;
            log.purge(log_id(index - 10)).await.expect("purged");
        }
    }
}

/// Kills the writer after `count` acknowledgements. Returns the last acknowledged index.
fn run_and_kill(folder: &Path, count: usize) -> u64 {
    let mut child = Command::new(std::env::current_exe().expect("this program"))
        .args(["--ignored", "--exact", "storage::crash::writer_process", "--nocapture"])
        .env(FOLDER, folder)
        .stdout(Stdio::piped())
        .spawn()
        .expect("started");
    let lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    let acknowledged = lines.map_while(Result::ok).filter_map(|line| {
        let (_, index) = line.split_once("acknowledged ")?;
        index.parse::<u64>().ok()
    });
    let last = acknowledged.take(count).last().expect("it acknowledged something");
    child.kill().expect("killed");
    child.wait().expect("ended");
    last
}

#[tokio::test]
async fn acknowledged_entries_survive_process_kills() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut before = None;
    for count in [5, 30, 60, 17, 41, 50] {
        let last = run_and_kill(folder.path(), count);
        assert!(Some(last) > before, "{last} after {before:?}");
        before = Some(last);
        let copied = tempfile::tempdir().expect("a folder");
        copy(folder.path(), copied.path());
        let storage = open(copied.path()).await.expect("opened");
        start(&storage).await;
        let state = storage.log().get_log_state().await.expect("read");
        assert!(state.last_log_id >= Some(log_id(last)), "{state:?} after {last} was acknowledged");
        let first = state.last_purged_log_id.map_or(0, |log_id| log_id.index + 1);
        for found in storage.log().try_get_log_entries(first..=last).await.expect("read") {
            assert_eq!(found, entry(found.log_id.index));
        }
        let applied = storage.registry().last_applied().expect("something is applied").index;
        assert!(applied + 1 >= last, "the commit index lags behind by one entry at most: {applied}, {last}");

        // Replaying the entries in an empty data directory must produce a byte-identical registry.
        let other = tempfile::tempdir().expect("a folder");
        let reference = open(other.path()).await.expect("opened");
        run(&reference, 0, applied).await;
        assert_eq!(image(&storage), image(&reference));
        assert_eq!(check_rooms(&storage).await.pop(), None);
    }
}

#[tokio::test]
async fn copy_of_an_open_data_directory_has_all_acknowledged_entries() {
    let folder = tempfile::tempdir().expect("a folder");
    let storage = open(folder.path()).await.expect("opened");
    for index in 0..=60 {
        run(&storage, index, index).await;
        if index.is_multiple_of(20) {
            let copied = tempfile::tempdir().expect("a folder");
            copy(folder.path(), copied.path());
            let opened = open(copied.path()).await.expect("opened");
            start(&opened).await;
            let entries = opened.log().try_get_log_entries(0..=index).await.expect("read");
            assert_eq!(entries.len() as u64, index + 1);
        }
    }
}
