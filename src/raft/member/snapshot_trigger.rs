//! Triggers Raft snapshots by log size instead of entry count, and limits the size of the log.
//!
//! A snapshot is due when log growth since the last snapshot exceeds both a limit and that snapshot's size. This keeps
//! the cost of snapshots proportional to the write volume. A snapshot is also replaced if it is corrupt on disk, or
//! much larger than the current state.
//!
//! After a snapshot, openraft purges all but a configured number of entries. If these exceed the byte limit, this
//! module purges the oldest, because large entries could fill the disk.

use std::{sync::Arc, time::Duration};

use openraft::async_runtime::WatchReceiver;

use super::purge_marks::PurgeMarks;
use crate::raft::{
    peers::links::Links,
    storage::{RaftHandle, Storage},
    types::LogId,
};

/// Interval between checks of the log.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Margin in bytes for oversized Raft snapshots. A snapshot is rebuilt if it is larger than
/// `1.5 * current state size + SPARE_BYTES`.
const SPARE_BYTES: u64 = 16 * 1024 * 1024;

/// Triggers a Raft snapshot whenever one is due, until the node stops.
///
/// `log_bytes` is both the minimum log growth between snapshots and the maximum log size retained behind a snapshot.
/// For slow followers a leader retains up to twice `log_bytes` or twice the snapshot size, whichever is larger. This
/// lets a follower catch up from the log after installing a snapshot.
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
        // Only entries covered by a Raft snapshot can be purged.
        asked = marks.note(last, written).min(snapshot).filter(|upto| Some(*upto) > purged);
        if let Some(upto) = asked
            && raft.trigger().purge_log(upto).await.is_err()
        {
            return;
        }
    }
}

/// Returns the log index that a follower must have reached to keep replicating from the log, or 0 for no limit. `asked`
/// is the index up to which a purge was requested. `overdue` is the index up to which a purge can no longer wait for
/// slow followers.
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
    fn snapshot_is_due_after_enough_log_growth() {
        assert!(!is_due(100, 0, 100));
        assert!(is_due(101, 0, 100));
        assert!(!is_due(101, 200, 100));
        assert!(is_due(201, 200, 100));
    }

    #[test]
    fn slow_followers_delay_a_log_purge_only_until_the_purge_is_overdue() {
        assert_eq!(required(None, None, None), 0);
        assert_eq!(required(Some(50), None, Some(10)), 0, "it has less");
        assert_eq!(required(Some(50), Some(10), Some(10)), 0, "all of that is purged");
        assert_eq!(required(Some(50), Some(11), Some(10)), 11, "whoever is beyond that can catch up");
        assert_eq!(required(Some(50), Some(60), Some(50)), 0, "nobody holds it up");
    }
}
