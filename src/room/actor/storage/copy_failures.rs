//! Decides when a failed copy causes an early snapshot, which reports the cause. Pure: time is passed in.

use std::time::Duration;

use tokio::time::Instant;

use crate::util::backoff::Backoff;

/// The time between such snapshots, since copies may fail and succeed by turns.
const PAUSES: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_mins(1) };

#[derive(Debug, Default)]
pub(super) struct CopyFailures {
    /// Whether a failure has caused a snapshot since the last good copy.
    is_reported: bool,
    reports: u32,
    not_before: Option<Instant>,
}

impl CopyFailures {
    pub(super) fn succeeded(&mut self) {
        self.is_reported = false;
    }

    /// Returns whether the room should take a snapshot soon.
    pub(super) fn failed(&mut self, now: Instant) -> bool {
        if self.is_reported || Some(now) < self.not_before {
            return false;
        }
        self.is_reported = true;
        self.not_before = Some(now + PAUSES.pause(self.reports));
        self.reports = self.reports.saturating_add(1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_that_fail_by_turns_cause_ever_fewer_snapshots() {
        let began = Instant::now();
        let mut failures = CopyFailures::default();
        let causes_snapshot = |second: &u64| {
            failures.succeeded();
            failures.failed(began + Duration::from_secs(*second))
        };
        assert_eq!((0..200).filter(causes_snapshot).collect::<Vec<_>>(), [0, 1, 3, 7, 15, 31, 63, 123, 183]);
    }
}
