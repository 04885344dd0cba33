//! How long this server may act as the owner of its rooms.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{adapter::LeaseGap, clock::Clock};

/// A heartbeat that takes longer has waited for the end of an outage.
const HEARTBEAT_MAX: Duration = Duration::from_secs(1);

/// The longest time between two checks of the clock while waiting for the lease to end.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long an acknowledged heartbeat counts as proof that there is no outage.
const CONTACT_AGE_MAX: Duration = Duration::from_secs(1);

/// The deadline of a server's lease, on a clock that also counts suspended time. A room compares the deadline with the
/// clock before each action, so a process that resumes after a pause notices an expired lease at once. Only an action
/// that has already passed the check can run after expiry.
#[derive(Debug)]
pub(crate) struct LeaseDeadline {
    clock: Clock,
    /// Expiry time of the lease, in nanoseconds. Holds [`NO_LEASE`] until the first lease; no room runs earlier.
    deadline: AtomicU64,
    extended: Notify,
    /// Heartbeats sent before this time do not extend the lease. The mutex also guards changes of `deadline`.
    revoked_at: Mutex<Duration>,
    /// The latest gap that has been recorded, on the boot clock.
    gap: Mutex<Option<LeaseGap<Duration>>>,
    /// Whether the rooms are paused to simulate a stopped process.
    is_held: AtomicBool,
    outages: Mutex<Outages>,
    /// The sum of the gaps that a renewal has ended.
    paused_ms: AtomicU64,
    /// Triggers an immediate heartbeat.
    pub(crate) heartbeat_now: Notify,
}

const NO_LEASE: u64 = u64::MAX;

impl LeaseDeadline {
    pub(crate) fn new(clock: Clock) -> Self {
        let (extended, revoked_at, gap, is_held, outages, paused_ms, heartbeat_now) = Default::default();
        Self {
            clock,
            deadline: AtomicU64::new(NO_LEASE),
            extended,
            revoked_at,
            gap,
            is_held,
            outages,
            paused_ms,
            heartbeat_now,
        }
    }

    /// Whether the lease is still valid.
    pub(crate) fn may_act(&self) -> bool {
        !self.is_held.load(Ordering::Acquire) && self.deadline().is_none_or(|deadline| self.clock.boot() < deadline)
    }

    /// Pauses or resumes this server's rooms. Resuming also needs a valid lease.
    pub(crate) fn hold(&self, held: bool) {
        self.is_held.store(held, Ordering::Release);
        self.extended.notify_waiters();
    }

    /// Extends the lease after a heartbeat is acknowledged. `sent` is the time at which the heartbeat was sent.
    pub(crate) fn extend(&self, sent: Duration, lease: Duration) {
        let revoked_at = self.revoked_at.lock();
        if sent < *revoked_at {
            return;
        }
        // Use only 90% of the lease, as a margin for clock drift between machines.
        let until = u64::try_from((sent + lease / 10 * 9).as_nanos()).unwrap_or(NO_LEASE - 1);
        let later = |deadline| (deadline == NO_LEASE || deadline < until).then_some(until);
        self.record_gap(Some(self.clock.boot()));
        if let Some(start) = self.expired_at().filter(|_| Duration::from_nanos(until) > self.clock.boot()) {
            self.paused_ms.fetch_add(crate::clock::millis(self.clock.boot().saturating_sub(start)), Ordering::AcqRel);
        }
        self.outages.lock().renewed(sent, self.clock.boot(), Duration::from_nanos(until));
        if self.deadline.try_update(Ordering::AcqRel, Ordering::Acquire, later).is_ok() {
            self.extended.notify_waiters();
        }
    }

    /// Ends the lease now. Only a heartbeat that is sent from now on renews it.
    pub(crate) fn revoke(&self) {
        let mut revoked_at = self.revoked_at.lock();
        *revoked_at = self.clock.boot();
        let mut outages = self.outages.lock();
        outages.begin(*revoked_at);
        outages.ignores_renewals = false;
        if self.deadline().is_some() {
            self.deadline.fetch_min(u64::try_from(revoked_at.as_nanos()).unwrap_or(NO_LEASE - 1), Ordering::AcqRel);
        }
    }

    /// Records that no player can reconnect, although a long lease lets the rooms go on.
    pub(crate) fn heartbeat_failed(&self) {
        self.outages.lock().heartbeat_failed();
    }

    /// Triggers a heartbeat unless one is recent. Returns the time to pass to [`had_contact`](Self::had_contact).
    pub(crate) fn check_contact(&self) -> Duration {
        let since = self.clock.boot().saturating_sub(CONTACT_AGE_MAX);
        if !self.had_contact(since) {
            self.heartbeat_now.notify_one();
        }
        since
    }

    /// Whether the backend has acknowledged a heartbeat that was sent at `since` or later.
    pub(crate) fn had_contact(&self, since: Duration) -> bool {
        self.outages.lock().reached_at >= since
    }

    /// Records that the rooms pause until the lease is [revoked](Self::revoke) and renewed.
    pub(crate) fn begin_outage(&self) {
        let mut outages = self.outages.lock();
        outages.begin(self.clock.boot());
        outages.ignores_renewals = true;
    }

    /// The total time in which this server could not let players in.
    pub(crate) fn outage_time(&self) -> Duration {
        self.outages.lock().total(self.clock.boot())
    }

    /// The total time in which this server's rooms have waited for a lease.
    pub(crate) fn paused_ms(&self) -> u64 {
        self.paused_ms.load(Ordering::Acquire)
    }

    /// Call when the registration is over. The next lease then does not count as a renewal.
    pub(crate) fn end_registration(&self) {
        self.record_gap(None);
    }

    pub(crate) fn last_gap(&self) -> Option<LeaseGap<Duration>> {
        self.expired_at().map(|start| LeaseGap { start, renewed_at: None }).or_else(|| *self.gap.lock())
    }

    /// How long ago the lease has expired; zero while it is valid.
    pub(crate) fn time_since_end(&self) -> Duration {
        self.expired_at().map_or(Duration::ZERO, |end| self.clock.boot().saturating_sub(end))
    }

    /// Waits until the lease has been expired for `patience`. Never returns before the first lease.
    pub(crate) async fn over_for(&self, patience: Duration) {
        loop {
            let extended = self.extended.notified();
            match self.deadline().map(|end| (end + patience).saturating_sub(self.clock.boot())) {
                Some(left) if left.is_zero() => return,
                // Sleep in short steps, because a timer may not count suspended time.
                Some(left) => tokio::time::sleep(left.min(POLL_INTERVAL)).await,
                None => extended.await,
            }
        }
    }

    /// Waits until the lease is valid.
    pub(crate) async fn renewed(&self) {
        loop {
            let extended = self.extended.notified();
            if self.may_act() {
                return;
            }
            extended.await;
        }
    }

    fn record_gap(&self, renewed_at: Option<Duration>) {
        let Some(start) = self.expired_at() else { return };
        let mut gap = self.gap.lock();
        if gap.is_none_or(|known| known.start != start) {
            *gap = Some(LeaseGap { start, renewed_at });
        }
    }

    fn expired_at(&self) -> Option<Duration> {
        self.deadline().filter(|deadline| *deadline <= self.clock.boot())
    }

    fn deadline(&self) -> Option<Duration> {
        let deadline = self.deadline.load(Ordering::Acquire);
        (deadline != NO_LEASE).then(|| Duration::from_nanos(deadline))
    }
}

/// Measures how long a server could not let players in, by the boot clock.
///
/// An outage begins when the lease ends, or with the last heartbeat before one that fails. It ends with the next renewal.
#[derive(Debug, Default)]
struct Outages {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_expires_after_90_percent_of_its_duration() {
        let clock = Clock::manual(10_000);
        let lease = LeaseDeadline::new(clock.clone());
        assert!(lease.may_act());
        lease.extend(clock.boot(), Duration::from_secs(1));
        clock.advance(Duration::from_millis(899));
        assert!(lease.may_act());
        clock.advance(Duration::from_millis(1));
        assert!(!lease.may_act());
        lease.extend(Duration::from_secs(10), Duration::from_millis(500));
        assert!(!lease.may_act(), "an older heartbeat shortens nothing and lengthens nothing");
    }

    #[test]
    fn only_the_same_registration_closes_a_gap() {
        let clock = Clock::manual(0);
        let seconds = Duration::from_secs;
        let lease = LeaseDeadline::new(clock.clone());
        let gap_after = |pause, ends_registration| {
            clock.advance(seconds(pause));
            if ends_registration {
                lease.end_registration();
            }
            lease.extend(clock.boot(), seconds(10));
            lease.last_gap().map(|gap| (gap.start.as_secs(), gap.renewed_at.map(|time| time.as_secs())))
        };
        assert_eq!(gap_after(1, false), None);
        assert_eq!(gap_after(20, false), Some((10, Some(21))));
        assert_eq!(gap_after(1, true), Some((10, Some(21))));
        assert_eq!(gap_after(20, true), Some((31, None)));
    }

    #[test]
    fn a_revoked_lease_is_renewed_only_by_a_later_heartbeat() {
        let clock = Clock::manual(10_000);
        let lease = LeaseDeadline::new(clock.clone());
        let sent = clock.boot();
        lease.extend(sent, Duration::from_secs(30));
        clock.advance(Duration::from_millis(1));
        lease.revoke();
        lease.extend(sent, Duration::from_secs(30));
        assert!(!lease.may_act());
        lease.extend(clock.boot(), Duration::from_secs(30));
        assert!(lease.may_act());
    }
}
