//! A wait for players, which does not count the time in which this server could not let them in.

use std::time::Duration;

use tokio::time::Instant;

use crate::host::LeaseDeadline;

/// The least time that is left after an extension. During an outage, a timer fires no more often than this.
const LEFT_MIN: Duration = Duration::from_millis(100);
/// How long before its end a wait checks for an outage, since heartbeats may be seconds apart.
const CHECK_AHEAD: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy)]
pub(crate) struct Countdown {
    end: Instant,
    length: Duration,
    /// The server's total outage time when `end` was set.
    outages: Duration,
    /// Set by the check for an outage: the wait ends only after a heartbeat from this time or later.
    contact_since: Option<Duration>,
}

impl Countdown {
    pub(crate) fn start(length: Duration, lease: &LeaseDeadline) -> Self {
        Self { end: Instant::now() + length, length, outages: lease.outage_time(), contact_since: None }
    }

    pub(crate) fn restart(&mut self, lease: &LeaseDeadline) {
        *self = Self::start(self.length, lease);
    }

    /// When to ask [`is_over`](Self::is_over).
    pub(crate) fn earliest_end(&self) -> Instant {
        self.end.checked_sub(CHECK_AHEAD).filter(|_| self.contact_since.is_none()).unwrap_or(self.end)
    }

    /// Adds the outages since the last call, and returns whether the wait has ended.
    pub(crate) fn is_over(&mut self, lease: &LeaseDeadline) -> bool {
        let now = Instant::now();
        let outages = lease.outage_time();
        let added = outages.saturating_sub(std::mem::replace(&mut self.outages, outages));
        if !added.is_zero() && self.end + added + LEFT_MIN > now {
            // Outages include the time in which the machine was suspended, and `Instant` may not.
            self.end = (self.end + added).min(now + self.length).max(now + LEFT_MIN);
            self.contact_since = None;
        }
        if self.end > now + CHECK_AHEAD {
            return false;
        }
        let since = *self.contact_since.get_or_insert_with(|| lease.check_contact());
        if self.end <= now && !lease.had_contact(since) {
            self.end = now + LEFT_MIN;
        }
        self.end <= now
    }
}
