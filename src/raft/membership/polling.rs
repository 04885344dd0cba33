//! Decides which members a node asks for their status. Does no I/O.
//!
//! If every node polled every other, an idle node's load would grow with the cluster. So in a large cluster only the leader
//! polls all members, and the others get its report. Without that report they search, but a learner only a few addresses
//! at a time: the leader may be silent because it is overloaded, and connections from all to all would keep it so.

use std::{collections::BTreeSet, time::Duration};

use crate::raft::types::NodeNumber;

/// Largest cluster size at which every member polls all other members.
const SMALL_CLUSTER: usize = 5;
/// Time without a status report from the leader after which a node polls the members itself. Longer than an election.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// How many members, and how many configured peers, a learner searches in one round.
const SEARCHED_MAX: usize = 2;

/// The cluster state from which a node decides which members to poll.
#[derive(Debug)]
pub(super) struct Polling {
    pub(super) own: NodeNumber,
    pub(super) leader: Option<NodeNumber>,
    pub(super) voters: BTreeSet<NodeNumber>,
    pub(super) members: usize,
    /// How long the leader's report has been missing; `None` if it is not missing.
    pub(super) unreported_for: Option<Duration>,
    /// Counts the polling rounds, from any start.
    pub(super) turn: usize,
}

impl Polling {
    /// Whether this node gets the members' status from the leader instead of polling them all.
    pub(super) fn wants_report(&self) -> bool {
        self.members > SMALL_CLUSTER && self.leader != Some(self.own)
    }

    /// Returns the members to poll in this round, of the `others`.
    pub(super) fn polled(&self, others: impl Iterator<Item = NodeNumber>) -> Vec<NodeNumber> {
        let (mut polled, rest): (Vec<_>, Vec<_>) = others.partition(|node| self.always_polls(*node));
        if self.unreported_for.is_some_and(|time| time >= REPORT_TIMEOUT) {
            polled.extend(self.searched(rest));
        }
        polled
    }

    /// Returns the part of `all` that is searched in this round.
    pub(super) fn searched<T>(&self, mut all: Vec<T>) -> Vec<T> {
        if self.wants_report() && !self.voters.contains(&self.own) && all.len() > SMALL_CLUSTER {
            let first = self.turn % all.len() * SEARCHED_MAX % all.len();
            all.rotate_left(first);
            all.truncate(SEARCHED_MAX);
        }
        all
    }

    fn always_polls(&self, node: NodeNumber) -> bool {
        // Voters need each other's latencies and open connections for an election.
        let polls_voters = self.voters.contains(&self.own) || self.unreported_for.is_some();
        !self.wants_report() || self.leader == Some(node) || polls_voters && self.voters.contains(&node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn polled(own: NodeNumber, members: usize, unreported_for: Option<Duration>, turn: usize) -> Vec<NodeNumber> {
        let polling = Polling { own, leader: Some(1), voters: [1, 2, 3].into(), members, unreported_for, turn };
        polling.polled((1..).take(members).filter(|node| *node != own))
    }

    #[test]
    fn only_leader_polls_everyone_in_large_clusters() {
        assert_eq!(polled(1, 30, None, 0).len(), 29);
        assert_eq!(polled(2, 30, None, 0), [1, 3]);
        assert_eq!(polled(4, 30, None, 0), [1]);
        assert_eq!(polled(4, 4, None, 0), [1, 2, 3]);
    }

    #[test]
    fn learner_polls_the_voters_as_soon_as_the_report_is_missing() {
        assert_eq!(polled(4, 30, Some(Duration::ZERO), 0), [1, 2, 3]);
    }

    #[test]
    fn without_reports_a_voter_polls_all_at_once_and_a_learner_in_turn() {
        for members in 10..40 {
            assert_eq!(polled(2, members, Some(REPORT_TIMEOUT), 0).len(), members - 1);
            let rounds = (7..).take(members / 2).map(|turn| polled(4, members, Some(REPORT_TIMEOUT), turn));
            assert!(rounds.clone().all(|round| round.len() == 3 + SEARCHED_MAX));
            assert_eq!(rounds.flatten().collect::<BTreeSet<_>>().len(), members - 1);
        }
    }
}
