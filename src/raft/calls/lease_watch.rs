//! Decides which server leases have expired.
//!
//! Pure: the caller passes in all times, from the leader's clock. A server expires only if it sent no heartbeat for a
//! whole lease while the leader was able to receive one. A leader that was slow, paused or partitioned therefore
//! restarts every lease. The exception is a server that its witnesses have reported dead.
//!
//! Lease lengths can differ between nodes, for example during a rolling restart with a new setting. The length also
//! adapts to network latency. So the Raft log records a *limit*: the longest lease that any leader may grant. A new
//! leader waits that long before it expires a server.

use std::{collections::BTreeSet, time::Duration};

use super::death_tally::DeathTally;
use crate::{adapter::LeaseTable, model::ServerEpoch, raft::types::NodeNumber};

/// The leader's view of the leases.
#[derive(Debug)]
pub(in crate::raft) struct LeaseWatch {
    /// The lease length that this node wants to grant.
    length: Duration,
    /// Time between the leader's own heartbeats.
    heartbeat: Duration,
    /// The term in which the leases were granted; `None` if this node is not the leader.
    term: Option<u64>,
    /// Time of the first check in this term, or of the last change to `length`.
    since: Duration,
    /// Time of the last quorum response, as of the previous check. `None` if that check found no quorum.
    answered: Option<Duration>,
    table: LeaseTable,
    /// Servers whose expiry was proposed in this term. The leader no longer renews these servers' leases, because a
    /// proposal may commit even after it has returned an error.
    ending: BTreeSet<ServerEpoch>,
    /// Servers being expired because two witnesses reported them dead. Their leases are no longer renewed.
    witnessed: BTreeSet<ServerEpoch>,
    /// Death reports. Kept across terms, and on followers too.
    deaths: DeathTally,
}

impl LeaseWatch {
    /// Creates the lease tracker. `heartbeat` is the leader's heartbeat interval, which bounds how often a quorum
    /// responds.
    pub(in crate::raft) fn new(length: Duration, heartbeat: Duration) -> Self {
        let table = LeaseTable::new(length);
        let ending = BTreeSet::new();
        let (witnessed, deaths) = Default::default();
        Self { length, heartbeat, term: None, since: Duration::ZERO, answered: None, table, ending, witnessed, deaths }
    }

    pub(in crate::raft) fn length(&self) -> Duration {
        self.length
    }

    /// Sets the lease length that this node wants to grant. Call this method before each lease check. `limit` is the
    /// committed maximum lease length. Within a term, a new length is ignored until `limit` equals the previous length.
    /// Otherwise a proposal of the previous length could commit late, and make the maximum shorter than a lease that
    /// was already granted.
    pub(in crate::raft) fn adapt(&mut self, term: u64, length: Duration, limit: Duration, now: Duration) {
        if length != self.length && (self.term != Some(term) || limit == self.length) {
            self.length = length;
            self.since = now;
        }
    }

    /// Time without a quorum response after which the leader counts as partitioned.
    fn silence_max(&self) -> Duration {
        // Cap the timeout at half the lease, to leave time for the servers' next heartbeats.
        (self.length / 4).max((self.heartbeat * 5 / 2).min(self.length / 2))
    }

    /// The lease length to grant, capped at `limit`.
    pub(in crate::raft) fn granted(&self, limit: Duration) -> Duration {
        self.length.min(limit)
    }

    /// Returns the new maximum lease length to propose, if any. The maximum must rise before a longer lease is granted.
    /// It may drop only after all longer leases have expired.
    pub(in crate::raft) fn next_limit(&self, limit: Duration, now: Duration) -> Option<Duration> {
        let ended = now.saturating_sub(self.since) >= limit;
        (limit < self.length || limit > self.length && ended).then_some(self.length)
    }

    /// Records that this node is not the leader.
    pub(in crate::raft) fn step_down(&mut self) {
        self.term = None;
    }

    /// Renews a lease, starting at `arrived`. Returns false if the server's expiry is already proposed; the caller must
    /// then not acknowledge the heartbeat.
    #[must_use]
    pub(in crate::raft) fn renew(&mut self, server: &ServerEpoch, arrived: Duration, seen_ms: u64) -> bool {
        if self.ending.contains(server) || self.witnessed.contains(server) {
            return false;
        }
        self.deaths.refute(server, arrived);
        self.table.renew(server, arrived, seen_ms);
        true
    }

    /// Checks the leases of the `registered` servers, on the leader of `term`. Returns the servers to expire, including
    /// those from earlier checks that are still registered.
    ///
    /// `answered` is the time of the last quorum response. `limit` is the longest lease that any leader may have
    /// granted.
    pub(in crate::raft) fn check(
        &mut self,
        term: u64,
        now: Duration,
        answered: Option<Duration>,
        limit: Duration,
        registered: BTreeSet<ServerEpoch>,
    ) -> Vec<ServerEpoch> {
        if self.term != Some(term) {
            // Proposals from earlier terms are by now either applied or discarded.
            self.term = Some(term);
            self.since = now;
            self.answered = None;
            self.table = LeaseTable::new(self.length);
            self.ending.clear();
            self.witnessed.clear();
        }
        self.witnessed.extend(self.deaths.known(now).cloned());
        self.witnessed.retain(|server| registered.contains(server));
        self.table.set_length(self.length.max(limit));
        let before = self.answered.take();
        let answered = answered.filter(|answered| now.saturating_sub(*answered) <= self.silence_max());
        let Some(answered) = answered else { return Vec::new() };
        // Restart all leases if the servers could not renew them: no maximum lease length is committed yet, or the
        // leader had no quorum.
        if limit.is_zero() || before.is_none_or(|before| answered.saturating_sub(before) > self.silence_max()) {
            self.table.renew_all(now);
        }
        self.answered = Some(answered);
        self.ending.retain(|server| registered.contains(server));
        self.table.watch(registered, now);
        self.ending.extend(self.table.ended(now));
        self.ending.difference(&self.witnessed).cloned().collect()
    }

    /// The servers to expire because two witnesses reported them dead, as of the last check.
    pub(in crate::raft) fn witnessed(&self) -> Vec<ServerEpoch> {
        self.witnessed.iter().cloned().collect()
    }

    /// Records a witness's report. Returns whether the server's death is now confirmed.
    pub(in crate::raft) fn report(&mut self, server: &ServerEpoch, witness: NodeNumber, now: Duration) -> bool {
        self.deaths.report(server, witness, now)
    }

    /// The earliest expiry time of any lease.
    pub(in crate::raft) fn next_end(&self) -> Option<Duration> {
        self.table.next_end()
    }

    /// Arrival time of the server's last heartbeat, in Unix milliseconds.
    pub(in crate::raft) fn seen_ms(&self, server: &ServerEpoch) -> Option<u64> {
        self.table.seen_ms(server)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::{Epoch, ServerId};

    const LEASE: u64 = 1200;
    /// Interval between lease checks, in milliseconds.
    const CHECK_EVERY: u64 = 50;
    const BEAT: u64 = 200;

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn watch() -> LeaseWatch {
        LeaseWatch::new(at(LEASE), at(100))
    }

    fn server() -> ServerEpoch {
        ServerEpoch { server_id: ServerId::new("a").expect("a name"), epoch: Epoch(1) }
    }

    /// Runs a check in term 1, `ago` ms after the last quorum response. Returns whether the server has expired.
    fn check(watch: &mut LeaseWatch, now: u64, ago: u64) -> bool {
        !watch.check(1, at(now), Some(at(now - ago)), at(LEASE), [server()].into()).is_empty()
    }

    #[test]
    fn a_silent_server_is_expired_after_one_lease() {
        let mut watch = watch();
        let expired = (10_000..).step_by(50).find(|now| check(&mut watch, *now, 60));
        assert_eq!(expired, Some(10_000 + LEASE));
    }

    #[test]
    fn new_leader_expires_servers_that_witnesses_reported_dead() {
        let mut watch = watch();
        watch.report(&server(), 7, at(10_000));
        watch.report(&server(), 8, at(10_001));
        watch.step_down();
        assert_eq!(watch.check(2, at(10_020), None, at(LEASE), [server()].into()), []);
        assert_eq!(watch.witnessed(), [server()]);
        assert!(!watch.renew(&server(), at(10_021), 1), "its expiry may be committed");
        watch.check(2, at(10_030), None, at(LEASE), [ServerEpoch { epoch: Epoch(2), ..server() }].into());
        assert_eq!(watch.witnessed(), [], "a later registration is not affected");
    }

    #[test]
    fn leader_restarts_all_leases_after_a_partition() {
        let mut watch = watch();
        assert!(!check(&mut watch, 10_000, 0));
        // No quorum for two seconds.
        for silent in (50..=2_000).step_by(50) {
            assert!(!check(&mut watch, 10_000 + silent, silent), "after {silent} ms");
        }
        let expired = (12_050..).step_by(50).find(|now| check(&mut watch, *now, 10));
        assert_eq!(expired, Some(12_050 + LEASE));
    }

    #[test]
    fn paused_leader_restarts_all_leases() {
        let mut watch = watch();
        assert!(!check(&mut watch, 10_000, 0));
        // The leader resumes, and a quorum responds at once.
        assert!(!check(&mut watch, 13_000, 1));
        assert!(!check(&mut watch, 13_200, 1));
    }

    #[test]
    fn no_server_expires_before_a_maximum_lease_length_is_committed() {
        let mut watch = watch();
        let mut check =
            |now: u64, limit| !watch.check(1, at(now), Some(at(now)), at(limit), [server()].into()).is_empty();
        assert!((10_000..20_000).step_by(50).all(|now| !check(now, 0)));
        let expired = (20_000..).step_by(50).find(|now| check(*now, LEASE));
        assert_eq!(expired, Some(19_950 + LEASE));
    }

    #[test]
    fn lease_is_not_renewed_in_the_term_in_which_its_expiry_was_proposed() {
        let mut watch = watch();
        assert!(!check(&mut watch, 10_000, 0));
        assert!(watch.renew(&server(), at(10_100), 5));
        (10_050..=11_250).step_by(50).for_each(|now| assert!(!check(&mut watch, now, 0)));
        assert!(check(&mut watch, 11_300, 0));
        assert!(!watch.renew(&server(), at(11_301), 6));
        // The server stays expired after a partition: the proposal is still in the log.
        assert!(!check(&mut watch, 14_000, 2_000));
        assert!(check(&mut watch, 14_050, 0));
        assert!(!watch.renew(&server(), at(14_060), 7));
        // In the next term the server is still registered, so the proposal was discarded.
        assert!(watch.check(2, at(14_100), Some(at(14_100)), at(LEASE), [server()].into()).is_empty());
        assert!(watch.renew(&server(), at(14_110), 8));
    }

    #[test]
    fn new_leader_waits_for_longer_leases_granted_by_earlier_leaders() {
        let mut watch = LeaseWatch::new(at(500), at(100));
        let check = |watch: &mut LeaseWatch, now, limit| {
            !watch.check(1, at(now), Some(at(now)), at(limit), [server()].into()).is_empty()
        };
        assert!(!check(&mut watch, 10_000, 3_000));
        assert_eq!(watch.granted(at(3_000)), at(500));
        let mut now = 10_000;
        let mut lowered = None;
        while !check(&mut watch, now, 3_000) {
            lowered = lowered.or(watch.next_limit(at(3_000), at(now)).map(|limit| (now, limit)));
            now += 50;
        }
        assert_eq!(now, 13_000);
        assert_eq!(watch.next_limit(at(3_000), at(now)), Some(at(500)));
        assert_eq!(lowered, None, "a leader after this one would not know of the longer leases");
        assert_eq!(watch.next_limit(at(500), at(now)), None);
    }

    #[test]
    fn granted_lease_is_capped_at_committed_limit() {
        let mut watch = watch();
        assert!(!check(&mut watch, 10_000, 0));
        assert_eq!(watch.granted(at(500)), at(500));
        assert_eq!(watch.next_limit(at(500), at(10_000)), Some(at(LEASE)));
        assert_eq!(watch.granted(at(LEASE)), at(LEASE));
    }

    #[test]
    fn maximum_lease_length_drops_only_after_longer_leases_expire() {
        let mut watch = watch();
        assert!(!check(&mut watch, 10_000, 0));
        watch.adapt(1, at(3_000), at(LEASE), at(11_000));
        assert_eq!([LEASE, 3_000].map(|limit| watch.granted(at(limit))), [at(LEASE), at(3_000)]);
        watch.adapt(1, at(LEASE), at(3_000), at(20_000));
        assert_eq!([22_999, 23_000].map(|now| watch.next_limit(at(3_000), at(now))), [None, Some(at(LEASE))]);
        watch.adapt(1, at(3_000), at(3_000), at(23_001));
        assert_eq!(watch.granted(at(3_000)), at(LEASE), "the lower limit may still be committed");
    }

    #[test]
    fn shortest_lease_expires_on_time_despite_slow_raft_heartbeats() {
        let mut watch = LeaseWatch::new(at(500), at(125));
        let mut check =
            |now: u64| !watch.check(1, at(now), Some(at(now - now % 125 - 30)), at(500), [server()].into()).is_empty();
        let expired = (10_000..20_000).step_by(50).find(|now| check(*now));
        assert_eq!(expired, Some(10_500));
    }

    proptest! {
        /// Partitions or pauses the leader at random times. A server that sends heartbeats must never expire. A dead
        /// server must have expired shortly after the last outage ends.
        #[test]
        fn only_dead_servers_are_expired(
            gaps in prop::collection::vec((1_500_u64..4_000, 0_u64..5_000, any::<bool>()), 0..6),
            dead in any::<bool>(),
        ) {
            let mut watch = watch();
            let mut start = 10_000;
            let mut outages = Vec::new();
            for (before, length, paused) in gaps {
                outages.push((start + before, start + before + length, paused));
                start += before + length;
            }
            let within = |now: u64| outages.iter().find(|(from, to, _)| (*from..*to).contains(&now));
            let mut answered = 10_000;
            let mut expired = None;
            for now in (10_000..start + 3_000).step_by(10) {
                let cut = within(now);
                if cut.is_none() && now % 100 == 0 {
                    answered = now;
                }
                if cut.is_none() && !dead && now % BEAT == 0 {
                    prop_assert!(watch.renew(&server(), at(now), 1), "refused at {now}");
                }
                let checks = now % CHECK_EVERY == 0 && !cut.is_some_and(|(.., paused)| *paused);
                if checks && check(&mut watch, now, now - answered) {
                    expired.get_or_insert(now);
                }
            }
            prop_assert_eq!(expired.is_some(), dead, "expired at {:?}", expired);
        }
    }
}
