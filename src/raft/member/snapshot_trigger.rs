//! Writes Raft snapshots when they are due, and purges the log behind them.
//!
//! openraft stops the node if it fails to build a snapshot. So snapshots are written here, and openraft is only told
//! about finished ones. It then purges all but a configured number of entries. This module also purges by size, because
//! large entries could fill the disk, and by age, because entries hold the data of deleted rooms.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{
    log_limits::{Sizes, have_records_shrunk},
    purge_marks::PurgeMarks,
};
use crate::{
    raft::{
        peers::links::Links,
        storage::{RaftHandle, log::LogStore, state::shared_registry::SharedRegistry},
        timing::Timing,
        types::LogId,
    },
    registry::Registry,
};

const CHECK_EVERY: Duration = Duration::from_millis(250);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// The age at which a checkpoint is replaced for any change, and at which log entries are purged.
const AGE_MAX: Duration = Duration::from_hours(1);

#[derive(Debug)]
pub(super) struct SnapshotTrigger {
    pub(super) raft: RaftHandle,
    pub(super) registry: SharedRegistry,
    pub(super) log: LogStore,
    pub(super) links: Links,
    pub(super) timing: Timing,
    pub(super) log_bytes: u64,
}

/// Log indexes as openraft knows them.
struct Progress {
    last: u64,
    snapshot: Option<u64>,
    purged: Option<u64>,
    /// On a leader, the lowest index from which a member could continue with the log.
    slowest: Option<u64>,
}

impl SnapshotTrigger {
    /// Runs until the node stops.
    pub(super) async fn run(self) {
        tokio::join!(self.write_snapshots(), self.purge_log());
    }

    async fn write_snapshots(&self) {
        let mut covered = 0;
        let mut made_at = Instant::now();
        let mut records_then = self.record_bytes();
        loop {
            let written = self.log.bytes_written();
            let status = self.registry.snapshots.status();
            let is_wanted = status.is_damaged || status.postponed.is_some();
            let records = self.record_bytes();
            if !is_wanted
                && !have_records_shrunk(records_then, records)
                && !self.is_due(written - covered, made_at.elapsed())
            {
                self.timing.next_check(CHECK_EVERY).await;
                continue;
            }
            let began = Instant::now();
            match self.registry.save(self.registry.state()).await {
                Ok(()) => {
                    covered = written;
                    made_at = began;
                    records_then = records;
                }
                Err(_) if status.postponed.is_some() => {}
                Err(error) => warn!(%error, "a Raft snapshot cannot be written now: the log grows until it can"),
            }
            // Attempts for the same cause must not keep the disk busy.
            sleep(if is_wanted { RETRY_AFTER + began.elapsed() * 4 } else { CHECK_EVERY }).await;
        }
    }

    fn record_bytes(&self) -> u64 {
        self.registry.read(|registry| registry.record_bytes() + registry.ending_bytes())
    }

    fn is_due(&self, grown: u64, age: Duration) -> bool {
        let packs = self.registry.pack_usage();
        let is_old = age >= AGE_MAX && grown + packs.obsolete() > 0;
        let is_due = self.sizes().is_snapshot_due(grown) || is_old || packs.needs_checkpoint();
        is_due && self.registry.last_applied().is_some()
    }

    /// Returns when consensus has stopped.
    async fn purge_log(&self) -> Option<()> {
        let mut marks = PurgeMarks::new(self.log.file_ends(), Instant::now());
        let mut asked = None;
        loop {
            self.timing.next_check(CHECK_EVERY).await;
            let sizes = self.sizes();
            let Progress { last, snapshot, purged, slowest } = self.progress();
            marks.note(last, self.log.bytes_written(), Instant::now());
            marks.forget(purged);
            let overdue = marks.leaving(sizes.kept_for_catching_up());
            self.links.require_log(required(asked, overdue, purged));
            // The receiver of a snapshot continues with the entries after the one that openraft knows.
            let is_held = self.links.sends_snapshot() && overdue <= snapshot;
            let made = self.registry.snapshots.status().current.and_then(|file| index(file.meta.last_log_id));
            if made > snapshot && !is_held {
                self.raft.trigger().snapshot().await.ok()?;
            }
            let unneeded = marks.leaving(sizes.kept(false)).min(slowest.or(Some(last)));
            let upto = unneeded.max(marks.leaving(sizes.kept(true))).max(marks.older_than(AGE_MAX, Instant::now()));
            asked = upto.min(snapshot).filter(|upto| Some(*upto) > purged);
            if let Some(upto) = asked {
                self.raft.trigger().purge_log(upto).await.ok()?;
            }
        }
    }

    fn sizes(&self) -> Sizes {
        let file = self.registry.snapshots.status().current.unwrap_or_default();
        Sizes {
            setting: self.log_bytes,
            snapshot: file.bytes,
            is_snapshot_outdated: file.is_outdated(self.registry.read(Registry::format)),
            rooms: self.registry.room_bytes(),
            free: self.registry.dir.free_bytes(),
        }
    }

    fn progress(&self) -> Progress {
        let metrics = self.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        // A new leader does not know how far a silent member has come.
        let matched = metrics.replication.iter().flatten().map(|(_, matched)| matched.or(metrics.purged));
        let reachable = matched.filter(|matched| *matched >= metrics.purged);
        Progress {
            last: index(metrics.last_log).unwrap_or_default(),
            snapshot: index(metrics.snapshot),
            purged: index(metrics.purged),
            slowest: reachable.map(|matched| index(matched).unwrap_or_default()).min(),
        }
    }
}

fn index(log_id: Option<LogId>) -> Option<u64> {
    log_id.map(|log_id| log_id.index)
}

/// Returns the log index that a follower must have reached to keep replicating from the log, or 0 for no limit. `asked`
/// is the index up to which a purge was requested. `overdue` is the index up to which a purge can no longer wait for
/// slow followers.
fn required(asked: Option<u64>, overdue: Option<u64>, purged: Option<u64>) -> u64 {
    asked.min(overdue).filter(|index| Some(*index) > purged).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_followers_delay_a_log_purge_only_until_the_purge_is_overdue() {
        assert_eq!(required(None, None, None), 0);
        assert_eq!(required(Some(50), None, Some(10)), 0, "it has less");
        assert_eq!(required(Some(50), Some(10), Some(10)), 0, "all of that is purged");
        assert_eq!(required(Some(50), Some(11), Some(10)), 11, "whoever is beyond that can catch up");
        assert_eq!(required(Some(50), Some(60), Some(50)), 0, "nobody holds it up");
    }
}
