//! Decides which calls get a worker's free places.

use std::time::Duration;

use tokio::time::Instant;

use super::table::RUNNING_MAX;
use crate::registry::CallPlaces;

/// The other places are kept for first attempts, so that calls that hang do not block the rest.
pub(super) const RETRIES_MAX: u32 = 24;
/// How often a successful first attempt may let a retry go early.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// Retries go early while they succeed, so that a backlog does not idle after an outage.
#[derive(Debug, Default)]
pub(super) struct Places {
    early: u32,
    probed_at: Option<Instant>,
}

impl Places {
    pub(super) fn free(&self, running_first: u32, running_retries: u32) -> CallPlaces {
        let all = RUNNING_MAX.saturating_sub(running_first + running_retries);
        // Without this place, a service that is always busy would never retry.
        let oldest = u32::from(running_retries == 0);
        let retries = RETRIES_MAX.saturating_sub(running_retries + oldest);
        CallPlaces { all, oldest, retries, early: self.early }
    }

    pub(super) fn allows_early(&self) -> bool {
        self.early > 0
    }

    pub(super) fn note_claim(&mut self, retries: u32) {
        self.early = self.early.saturating_sub(retries);
    }

    pub(super) fn note_success(&mut self, was_retry: bool, now: Instant) {
        if was_retry {
            self.early = (self.early + 2).min(RETRIES_MAX);
        } else if self.probed_at.is_none_or(|probed_at| now >= probed_at + PROBE_INTERVAL) {
            self.early = self.early.max(1);
            self.probed_at = Some(now);
        }
    }

    pub(super) fn note_failure(&mut self) {
        self.early = self.early.saturating_sub(1);
    }
}
