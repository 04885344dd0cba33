//! Tracks a leader's rounds of heartbeats. A round sends one heartbeat to each voter. The caller passes in the time.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

use crate::raft::types::{NodeNumber, Vote, Voters, is_quorum};

/// Once a voter has this many unanswered heartbeats, it is sent only one heartbeat per interval.
const IN_FLIGHT_MAX: usize = 16;
/// Minimum time for which a leader suspends its heartbeats after losing its quorum.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Tracks which rounds of heartbeats each voter has acknowledged. `T` holds the callers that wait for one round.
#[derive(Debug)]
pub(super) struct Tracker<T> {
    pub(super) vote: Vote,
    /// When a quorum last acknowledged a round of heartbeats.
    pub(super) confirmed: Option<Instant>,
    /// Start of the current wait for a quorum.
    waiting_since: Option<Instant>,
    last_round: u64,
    pending: VecDeque<Round<T>>,
    contacts: BTreeMap<NodeNumber, Contact>,
}

#[derive(Debug)]
struct Round<T> {
    number: u64,
    began: Instant,
    voters: Voters,
    waiting: T,
}

#[derive(Debug, Default)]
struct Contact {
    in_flight: usize,
    sent: Option<Instant>,
    answered: Option<Instant>,
    /// The number of the latest round of heartbeats that the voter has acknowledged.
    round: u64,
}

impl<T> Tracker<T> {
    pub(super) fn new(vote: Vote) -> Self {
        let pending = VecDeque::new();
        let contacts = BTreeMap::new();
        Self { vote, confirmed: None, waiting_since: None, last_round: 0, pending, contacts }
    }

    /// Begins a round of heartbeats. Returns the round's number and the voters that should get a heartbeat.
    pub(super) fn begin(
        &mut self,
        voters: Voters,
        waiting: T,
        interval: Duration,
        now: Instant,
    ) -> (u64, Vec<NodeNumber>) {
        let mut others: BTreeSet<NodeNumber> = voters.iter().flatten().copied().collect();
        others.remove(&self.vote.leader_id.node_id);
        let mut targets = Vec::new();
        for node in others {
            let contact = self.contacts.entry(node).or_default();
            if contact.in_flight < IN_FLIGHT_MAX || contact.sent.is_none_or(|sent| now - sent >= interval) {
                contact.in_flight += 1;
                contact.sent = Some(now);
                targets.push(node);
            }
        }
        self.last_round += 1;
        self.pending.push_back(Round { number: self.last_round, began: now, voters, waiting });
        self.waiting_since.get_or_insert(now);
        (self.last_round, targets)
    }

    /// Records the outcome of one heartbeat.
    pub(super) fn finish(&mut self, node: NodeNumber, round: u64, is_acknowledged: bool, now: Instant) {
        let contact = self.contacts.entry(node).or_default();
        contact.in_flight = contact.in_flight.saturating_sub(1);
        if is_acknowledged {
            contact.round = contact.round.max(round);
            contact.answered = Some(now);
        }
    }

    /// Removes the oldest pending round of heartbeats if a quorum has acknowledged it or a later round.
    pub(super) fn pop_confirmed(&mut self, now: Instant) -> Option<T> {
        let round = self.pending.front()?;
        let others = self.contacts.iter().filter(|(_, contact)| contact.round >= round.number);
        let acknowledged = others.map(|(node, _)| *node).chain([self.vote.leader_id.node_id]).collect();
        if !is_quorum(&acknowledged, &round.voters) {
            return None;
        }
        self.confirmed = Some(now);
        self.waiting_since = (self.pending.len() > 1).then_some(now);
        self.pending.pop_front().map(|round| round.waiting)
    }

    /// Drops the rounds of heartbeats that have timed out.
    pub(super) fn expire(&mut self, timeout: Duration, now: Instant) {
        self.pending.retain(|round| now - round.began < timeout);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    pub(super) fn answered(&self, node: NodeNumber) -> Option<Instant> {
        self.contacts.get(&node)?.answered
    }

    /// Returns how long a quorum's response is overdue, or `None` if the leader has waited less than `election_max`.
    pub(super) fn overdue(&self, election_max: Duration, now: Instant) -> Option<Duration> {
        (now - self.waiting_since?).checked_sub(election_max)
    }

    /// Whether heartbeats are paused. A leader that gets no response from a quorum may still be able to send. The
    /// followers would then keep receiving heartbeats, and would never elect a new leader. So a leader without a quorum
    /// pauses its heartbeats periodically.
    pub(super) fn is_paused(&self, election_max: Duration, now: Instant) -> bool {
        let period = PAUSE_MIN.max(election_max * 4);
        self.overdue(election_max, now)
            .is_some_and(|overdue| (overdue.as_nanos() / period.as_nanos()).is_multiple_of(2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    fn tracker() -> (Tracker<&'static str>, Instant) {
        (Tracker::new(Vote::new_committed(1, 1)), Instant::now())
    }

    fn three() -> Voters {
        vec![[1, 2, 3].into()]
    }

    #[test]
    fn acknowledging_a_heartbeat_confirms_earlier_ones_but_not_later_ones() {
        let (mut tracker, now) = tracker();
        let [_, second, third] = ["first", "second", "third"].map(|name| tracker.begin(three(), name, MS(100), now).0);
        tracker.finish(3, third, false, now);
        assert_eq!(tracker.pop_confirmed(now), None);
        tracker.finish(2, second, true, now);
        assert_eq!([(); 3].map(|()| tracker.pop_confirmed(now)), [Some("first"), Some("second"), None]);
    }

    #[test]
    fn a_joint_membership_needs_a_majority_of_both_sets() {
        let (mut tracker, now) = tracker();
        let (round, _) = tracker.begin(vec![[1, 2, 3].into(), [2, 3, 4].into()], "read", MS(100), now);
        tracker.finish(2, round, true, now);
        assert_eq!(tracker.pop_confirmed(now), None);
        tracker.finish(4, round, true, now);
        assert_eq!(tracker.pop_confirmed(now), Some("read"));
    }

    #[test]
    fn a_silent_voter_gets_one_heartbeat_in_each_interval() {
        let (mut tracker, now) = tracker();
        for _ in 0..IN_FLIGHT_MAX {
            let (round, _) = tracker.begin(three(), "", MS(100), now);
            tracker.finish(2, round, true, now);
        }
        assert_eq!(tracker.begin(three(), "", MS(100), now + MS(99)).1, [2]);
        assert_eq!(tracker.begin(three(), "", MS(100), now + MS(100)).1, [2, 3]);
    }

    #[test]
    fn heartbeats_pause_periodically_without_quorum() {
        let (mut tracker, now) = tracker();
        let (round, _) = tracker.begin(three(), "", MS(100), now);
        let paused = [249, 250, 1250, 2250].map(|after| tracker.is_paused(MS(250), now + MS(after)));
        assert_eq!(paused, [false, true, false, true]);
        tracker.finish(2, round, true, now + MS(300));
        tracker.pop_confirmed(now + MS(300));
        assert!(!tracker.is_paused(MS(250), now + MS(600)));
    }
}
