//! Measures how long a server could not let players in. Pure: times are readings of the boot clock.

use std::time::Duration;

/// A heartbeat that takes longer has waited for the end of an outage.
const HEARTBEAT_MAX: Duration = Duration::from_secs(1);

/// An outage begins when the lease ends, or with the last heartbeat before one that fails. It ends with the next renewal.
#[derive(Debug, Default)]
pub(super) struct Outages {
    past: Duration,
    /// The start of the current outage, or else the end of the lease.
    from: Option<Duration>,
    /// When the last acknowledged heartbeat was sent.
    pub(super) reached_at: Duration,
    renewed_at: Duration,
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

    pub(super) fn heartbeat_failed(&mut self) {
        self.begin(self.renewed_at);
    }

    pub(super) fn renewed(&mut self, sent: Duration, now: Duration, lease_end: Duration) {
        if now.saturating_sub(sent) > HEARTBEAT_MAX {
            self.begin(sent);
        }
        self.reached_at = sent;
        self.renewed_at = now;
        if !self.ignores_renewals {
            self.past = self.total(now);
            self.from = Some(lease_end.max(now));
        }
    }
}
