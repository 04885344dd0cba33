//! Measures how long a server could not let players in. Pure: times are readings of the boot clock.

use std::time::Duration;

/// An outage begins when the lease ends or a heartbeat fails, and ends with the next renewal.
#[derive(Debug, Default)]
pub(super) struct Outages {
    past: Duration,
    /// The start of the current outage, or else the end of the lease.
    from: Option<Duration>,
    /// Whether renewals end no outage, because the rooms pause with a valid lease.
    pub(super) ignores_renewals: bool,
}

impl Outages {
    pub(super) fn total(&self, now: Duration) -> Duration {
        self.past + now.saturating_sub(self.from.unwrap_or(now))
    }

    pub(super) fn begin(&mut self, at: Duration) {
        self.from = self.from.map(|from| from.min(at));
    }

    pub(super) fn renewed(&mut self, now: Duration, lease_end: Duration) {
        if !self.ignores_renewals {
            (self.past, self.from) = (self.total(now), Some(lease_end.max(now)));
        }
    }
}
