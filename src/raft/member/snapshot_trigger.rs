//! Starts Raft snapshots, by the bytes written to the log instead of its entries, and limits the log's size.
//!
//! A snapshot is due when the log has grown, since the last one, by more than a limit and by more than the last
//! one's size. So the cost of snapshots stays in proportion to what is written. A snapshot that was found damaged on
//! the disk is replaced as well, and so is one that is much larger than what is left of the state.
//! After a snapshot openraft purges the log, except for the entries that its configuration keeps. If those take more
//! bytes than the limit, the oldest are purged here, since a log of large entries would fill the disk.

use std::{sync::Arc, time::Duration};

use openraft::async_runtime::WatchReceiver;

use super::purge_marks::PurgeMarks;
use crate::raft::{
    peers::links::Links,
    storage::{RaftHandle, Storage},
    types::LogId,
};

/// Time between two checks of the log.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// By how much a snapshot may be too large in any case, in bytes.
const SPARE_BYTES: u64 = 16 * 1024 * 1024;

/// Starts a Raft snapshot whenever one is due; ends when the node has stopped. `log_bytes` is the least growth of the
/// log before a snapshot, and the most that the log keeps of what a snapshot covers, both in bytes. A leader keeps up to
/// twice as much for followers that are slow, and at least twice the size of a Raft snapshot: whoever got one must be able to
/// catch up by the log.
pub(in crate::raft) async fn trigger_snapshots(raft: RaftHandle, storage: Arc<Storage>, links: Links, log_bytes: u64) {
    let mut checks = tokio::time::interval(CHECK_EVERY);
    checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let (log, state) = (storage.log(), storage.state_machine());
    let (mut covered, mut asked) = (0, None);
    let (mut marks, mut overdue) = (PurgeMarks::new(log_bytes), PurgeMarks::new(log_bytes * 2));
    loop {
        checks.tick().await;
        let written = log.bytes_written();
        let grown = is_due(written.saturating_sub(covered), state.snapshot_bytes(), log_bytes);
        let shrunk = is_oversized(state.snapshot_bytes(), storage.registry().live_bytes());
        if grown || shrunk || state.snapshot_is_damaged() {
            covered = written;
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
        let (last, snapshot, purged) = {
            let metrics = raft.data_metrics();
            let metrics = metrics.borrow_watched();
            let index = |log_id: Option<LogId>| log_id.map(|log_id| log_id.index);
            (index(metrics.last_log), index(metrics.snapshot), index(metrics.purged))
        };
        let Some(last) = last else { continue };
        overdue.keep(log_bytes.max(state.snapshot_bytes()) * 2);
        links.require_log(required(asked, overdue.note(last, written), purged));
        // Only what is in a Raft snapshot can be purged.
        asked = marks.note(last, written).min(snapshot).filter(|upto| Some(*upto) > purged);
        if let Some(upto) = asked
            && raft.trigger().purge_log(upto).await.is_err()
        {
            return;
        }
    }
}

/// The index that followers must have reached, so that the log can be purged: 0 unless a purge up to `asked` was put off
/// for them, and entries that are `overdue` are still there.
fn required(asked: Option<u64>, overdue: Option<u64>, purged: Option<u64>) -> u64 {
    asked.min(overdue).filter(|index| Some(*index) > purged).unwrap_or_default()
}

fn is_due(grown: u64, last_snapshot: u64, limit: u64) -> bool {
    grown > limit.max(last_snapshot)
}

fn is_oversized(last_snapshot: u64, live: u64) -> bool {
    last_snapshot > live + live / 2 + SPARE_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_due_when_the_log_has_outgrown_limit_and_last_snapshot() {
        assert!(!is_due(100, 0, 100));
        assert!(is_due(101, 0, 100));
        assert!(!is_due(101, 200, 100));
        assert!(is_due(201, 200, 100));
    }

    #[test]
    fn followers_are_waited_for_until_the_log_has_twice_its_limit() {
        assert_eq!(required(None, None, None), 0);
        assert_eq!(required(Some(50), None, Some(10)), 0, "it has less");
        assert_eq!(required(Some(50), Some(10), Some(10)), 0, "all of that is purged");
        assert_eq!(required(Some(50), Some(11), Some(10)), 11, "whoever is beyond that can catch up");
        assert_eq!(required(Some(50), Some(60), Some(50)), 0, "nobody holds it up");
    }
}
