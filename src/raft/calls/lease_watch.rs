//! Decides which servers' leases have ended.
//!
//! Pure: the caller passes in the times, all on the leader's own clock. A server is expired only if it was silent for
//! its whole lease while the leader could have heard it. A leader that was slow, paused or cut off heard nobody, so it
//! starts every lease anew. The exception is a server whose witnesses have seen its process end.
//!
//! The nodes of a cluster may be set to leases of different lengths, for example while they restart one by one with
//! another setting, and the length follows the network's latency. So the members agree in the log on the longest lease that
//! is granted. A new leader waits for that long before it expires anybody: no server counts on more.

use std::{collections::BTreeSet, time::Duration};

use super::death_tally::DeathTally;
use crate::{adapter::LeaseTable, model::ServerEpoch, raft::types::NodeNumber};

/// The leases as one leader sees them.
#[derive(Debug)]
pub(in crate::raft) struct LeaseWatch {
    /// The lease that this node wants to grant.
    length: Duration,
    /// Time between the leader's own heartbeats.
    heartbeat: Duration,
    /// The term in which the leases were granted; none while this node does not lead.
    term: Option<u64>,
    /// When it first looked in that term, or last changed the length.
    since: Duration,
    /// When a quorum had last answered, as the last look knew it; none after a look of a deaf leader.
    answered: Option<Duration>,
    table: LeaseTable,
    /// The servers whose expiry was proposed in this term. It may still be committed, whatever became of the proposal,
    /// so their leases are not renewed any more.
    ending: BTreeSet<ServerEpoch>,
    /// The same for those that are expired because two witnesses reported them.
    witnessed: BTreeSet<ServerEpoch>,
    /// Kept across terms, and while this node does not lead.
    deaths: DeathTally,
}

impl LeaseWatch {
    /// `heartbeat` is the time between the leader's own heartbeats: a quorum cannot answer more often.
    pub(in crate::raft) fn new(length: Duration, heartbeat: Duration) -> Self {
        let (table, ending) = (LeaseTable::new(length), BTreeSet::new());
        let (witnessed, deaths) = Default::default();
        Self { length, heartbeat, term: None, since: Duration::ZERO, answered: None, table, ending, witnessed, deaths }
    }

    pub(in crate::raft) fn length(&self) -> Duration {
        self.length
    }

    /// Changes the length; call it before a look. Within a term it waits until the members have agreed on the present one:
    /// a proposal that is still under way could otherwise lower the limit below a lease that was granted meanwhile.
    pub(in crate::raft) fn adapt(&mut self, term: u64, length: Duration, limit: Duration, now: Duration) {
        if length != self.length && (self.term != Some(term) || limit == self.length) {
            (self.length, self.since) = (length, now);
        }
    }

    /// How long no quorum may answer before the leader counts as deaf.
    fn silence_max(&self) -> Duration {
        // Half of the lease at most: the rest is for the servers' next heartbeats.
        (self.length / 4).max((self.heartbeat * 5 / 2).min(self.length / 2))
    }

    /// The lease that this leader grants under a limit.
    pub(in crate::raft) fn granted(&self, limit: Duration) -> Duration {
        self.length.min(limit)
    }

    /// The limit on which the members have to agree next, if it should change: a higher one before a longer lease can be
    /// granted, a lower one only after every lease of an earlier leader has ended.
    pub(in crate::raft) fn next_limit(&self, limit: Duration, now: Duration) -> Option<Duration> {
        let ended = now.saturating_sub(self.since) >= limit;
        (limit < self.length || limit > self.length && ended).then_some(self.length)
    }

    /// This node does not lead.
    pub(in crate::raft) fn rest(&mut self) {
        self.term = None;
    }

    /// Renews a lease from `arrived` on. False where the server's expiry is proposed already: its heartbeat must not be
    /// acknowledged then.
    #[must_use]
    pub(in crate::raft) fn renew(&mut self, server: &ServerEpoch, arrived: Duration, seen_ms: u64) -> bool {
        if self.ending.contains(server) || self.witnessed.contains(server) {
            return false;
        }
        self.deaths.refute(server, arrived);
        self.table.renew(server, arrived, seen_ms);
        true
    }

    /// Looks at the leases of the `registered` servers in a term that this node leads. `answered` is when a quorum has
    /// last answered, `limit` the longest lease that a leader may have granted. Returns the servers to expire, those of
    /// earlier looks too as long as they are registered.
    pub(in crate::raft) fn look(
        &mut self,
        term: u64,
        now: Duration,
        answered: Option<Duration>,
        limit: Duration,
        registered: BTreeSet<ServerEpoch>,
    ) -> Vec<ServerEpoch> {
        if self.term != Some(term) {
            // What former terms proposed is either applied by now or will never be.
            (self.term, self.since, self.answered) = (Some(term), now, None);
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
        // Until the members have agreed on a limit, no heartbeat is acknowledged.
        if limit.is_zero() || before.is_none_or(|before| answered.saturating_sub(before) > self.silence_max()) {
            self.table.renew_all(now);
        }
        self.answered = Some(answered);
        self.ending.retain(|server| registered.contains(server));
        self.table.watch(registered, now);
        self.ending.extend(self.table.ended(now));
        self.ending.difference(&self.witnessed).cloned().collect()
    }

    /// The servers to expire because two witnesses reported them, as of the last look.
    pub(in crate::raft) fn witnessed(&self) -> Vec<ServerEpoch> {
        self.witnessed.iter().cloned().collect()
    }

    /// Counts a witness's report. Returns whether the server's end is known now.
    pub(in crate::raft) fn report(&mut self, server: &ServerEpoch, witness: NodeNumber, now: Duration) -> bool {
        self.deaths.report(server, witness, now)
    }

    /// The servers whose end is known, registered or not.
    pub(in crate::raft) fn known_ends(&mut self, now: Duration) -> impl Iterator<Item = &ServerEpoch> {
        self.deaths.known(now)
    }

    /// When the next lease ends.
    pub(in crate::raft) fn next_end(&self) -> Option<Duration> {
        self.table.next_end()
    }

    /// When the server's last heartbeat came, in milliseconds since 1970.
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
    /// Time between two looks, and between a server's heartbeats.
    const LOOK: u64 = 50;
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

    /// A look in term 1, for a quorum that answered `ago`.
    fn look(watch: &mut LeaseWatch, now: u64, ago: u64) -> bool {
        !watch.look(1, at(now), Some(at(now - ago)), at(LEASE), [server()].into()).is_empty()
    }

    #[test]
    fn a_silent_server_is_expired_after_one_lease() {
        let mut watch = watch();
        let expired = (10_000..).step_by(50).find(|now| look(&mut watch, *now, 60));
        assert_eq!(expired, Some(10_000 + LEASE));
    }

    #[test]
    fn an_end_that_a_follower_knows_is_proposed_as_soon_as_it_leads() {
        let mut watch = watch();
        watch.report(&server(), 7, at(10_000));
        watch.report(&server(), 8, at(10_001));
        watch.rest();
        assert_eq!(watch.look(2, at(10_020), None, at(LEASE), [server()].into()), []);
        assert_eq!(watch.witnessed(), [server()]);
        assert!(!watch.renew(&server(), at(10_021), 1), "its expiry may be committed");
        watch.look(2, at(10_030), None, at(LEASE), [ServerEpoch { epoch: Epoch(2), ..server() }].into());
        assert_eq!(watch.witnessed(), [], "a later registration is not affected");
    }

    #[test]
    fn a_leader_that_was_cut_off_starts_every_lease_anew() {
        let mut watch = watch();
        assert!(!look(&mut watch, 10_000, 0));
        // No quorum for two seconds.
        for silent in (50..=2_000).step_by(50) {
            assert!(!look(&mut watch, 10_000 + silent, silent), "after {silent} ms");
        }
        let expired = (12_050..).step_by(50).find(|now| look(&mut watch, *now, 10));
        assert_eq!(expired, Some(12_050 + LEASE));
    }

    #[test]
    fn a_leader_that_was_paused_starts_every_lease_anew() {
        let mut watch = watch();
        assert!(!look(&mut watch, 10_000, 0));
        // It goes on with the answer to a heartbeat that it sent just now.
        assert!(!look(&mut watch, 13_000, 1));
        assert!(!look(&mut watch, 13_200, 1));
    }

    #[test]
    fn nobody_is_expired_before_the_members_have_agreed_on_leases() {
        let mut watch = watch();
        let mut look =
            |now: u64, limit| !watch.look(1, at(now), Some(at(now)), at(limit), [server()].into()).is_empty();
        assert!((10_000..20_000).step_by(50).all(|now| !look(now, 0)));
        let expired = (20_000..).step_by(50).find(|now| look(*now, LEASE));
        assert_eq!(expired, Some(19_950 + LEASE));
    }

    #[test]
    fn a_server_whose_expiry_is_proposed_is_not_renewed_in_that_term() {
        let mut watch = watch();
        assert!(!look(&mut watch, 10_000, 0));
        assert!(watch.renew(&server(), at(10_100), 5));
        (10_050..=11_250).step_by(50).for_each(|now| assert!(!look(&mut watch, now, 0)));
        assert!(look(&mut watch, 11_300, 0));
        assert!(!watch.renew(&server(), at(11_301), 6));
        // Also after a cut: the proposal is still in the log.
        assert!(!look(&mut watch, 14_000, 2_000));
        assert!(look(&mut watch, 14_050, 0));
        assert!(!watch.renew(&server(), at(14_060), 7));
        // The next term knows what became of it.
        assert!(watch.look(2, at(14_100), Some(at(14_100)), at(LEASE), [server()].into()).is_empty());
        assert!(watch.renew(&server(), at(14_110), 8));
    }

    #[test]
    fn a_leader_set_to_a_shorter_lease_waits_for_what_others_granted() {
        let mut watch = LeaseWatch::new(at(500), at(100));
        let look = |watch: &mut LeaseWatch, now, limit| {
            !watch.look(1, at(now), Some(at(now)), at(limit), [server()].into()).is_empty()
        };
        assert!(!look(&mut watch, 10_000, 3_000));
        assert_eq!(watch.granted(at(3_000)), at(500));
        let (mut now, mut lowered) = (10_000, None);
        while !look(&mut watch, now, 3_000) {
            lowered = lowered.or(watch.next_limit(at(3_000), at(now)).map(|limit| (now, limit)));
            now += 50;
        }
        assert_eq!(now, 13_000);
        assert_eq!(watch.next_limit(at(3_000), at(now)), Some(at(500)));
        assert_eq!(lowered, None, "a leader after this one would not know of the longer leases");
        assert_eq!(watch.next_limit(at(500), at(now)), None);
    }

    #[test]
    fn a_longer_lease_is_granted_only_once_the_members_know_of_it() {
        let mut watch = watch();
        assert!(!look(&mut watch, 10_000, 0));
        assert_eq!(watch.granted(at(500)), at(500));
        assert_eq!(watch.next_limit(at(500), at(10_000)), Some(at(LEASE)));
        assert_eq!(watch.granted(at(LEASE)), at(LEASE));
    }

    #[test]
    fn a_lease_that_adapts_lowers_the_limit_only_after_the_longer_leases_have_ended() {
        let mut watch = watch();
        assert!(!look(&mut watch, 10_000, 0));
        watch.adapt(1, at(3_000), at(LEASE), at(11_000));
        assert_eq!([LEASE, 3_000].map(|limit| watch.granted(at(limit))), [at(LEASE), at(3_000)]);
        watch.adapt(1, at(LEASE), at(3_000), at(20_000));
        assert_eq!([22_999, 23_000].map(|now| watch.next_limit(at(3_000), at(now))), [None, Some(at(LEASE))]);
        watch.adapt(1, at(3_000), at(3_000), at(23_001));
        assert_eq!(watch.granted(at(3_000)), at(LEASE), "the lower limit may still be committed");
    }

    #[test]
    fn the_shortest_lease_ends_although_a_quorum_answers_only_each_heartbeat() {
        let mut watch = LeaseWatch::new(at(500), at(125));
        let mut look =
            |now: u64| !watch.look(1, at(now), Some(at(now - now % 125 - 30)), at(500), [server()].into()).is_empty();
        let expired = (10_000..20_000).step_by(50).find(|now| look(*now));
        assert_eq!(expired, Some(10_500));
    }

    proptest! {
        /// The leader hears nobody at some times, and looks late at others. A server that sends its heartbeats is never
        /// expired; one that is dead is expired soon after the last of these times.
        #[test]
        fn only_the_dead_are_expired(
            gaps in prop::collection::vec((1_500_u64..4_000, 0_u64..5_000, any::<bool>()), 0..6),
            dead in any::<bool>(),
        ) {
            let (mut watch, mut start, mut deaf) = (watch(), 10_000, Vec::new());
            for (before, length, paused) in gaps {
                deaf.push((start + before, start + before + length, paused));
                start += before + length;
            }
            let within = |now: u64| deaf.iter().find(|(from, to, _)| (*from..*to).contains(&now));
            let (mut answered, mut expired) = (10_000, None);
            for now in (10_000..start + 3_000).step_by(10) {
                let cut = within(now);
                if cut.is_none() && now % 100 == 0 {
                    answered = now;
                }
                if cut.is_none() && !dead && now % BEAT == 0 {
                    prop_assert!(watch.renew(&server(), at(now), 1), "refused at {now}");
                }
                let looks = now % LOOK == 0 && !cut.is_some_and(|(.., paused)| *paused);
                if looks && look(&mut watch, now, now - answered) {
                    expired.get_or_insert(now);
                }
            }
            prop_assert_eq!(expired.is_some(), dead, "expired at {:?}", expired);
        }
    }
}
