//! A rate limit that allows bursts: the generic cell rate algorithm (ITU-T I.371). Pure: time is passed in.

use std::time::Duration;

use tokio::time::Instant;

/// A rate limiter, stored as the time at which its budget is full again. Each action adds `1 / rate` to that time.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Budget(Option<Instant>);

impl Budget {
    pub(crate) fn spend(&mut self, now: Instant, cost: Duration) {
        self.0 = Some(self.0.unwrap_or(now).max(now) + cost);
    }

    /// Returns how long to wait until the outstanding cost is at most `burst`.
    pub(crate) fn debt(self, now: Instant, burst: Duration) -> Duration {
        self.0.map_or(Duration::ZERO, |until| until.saturating_duration_since(now).saturating_sub(burst))
    }
}
