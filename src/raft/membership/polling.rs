//! Decides which members a node asks for their status. Does no I/O.
//!
//! If every node polled every other, an idle node's load would grow with the cluster. So in a large cluster only the leader
//! polls all members, and the others get its report.

use std::{collections::BTreeSet, time::Duration};

use crate::raft::types::NodeNumber;

/// Largest cluster size at which every member polls all other members.
const SMALL_CLUSTER: usize = 5;
/// Time without a status report from the leader after which a node polls all members itself. Longer than an election.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The cluster state from which a node decides which members to poll.
#[derive(Debug)]
pub(super) struct Polling {
    pub(super) own: NodeNumber,
    pub(super) leader: Option<NodeNumber>,
    pub(super) voters: BTreeSet<NodeNumber>,
    pub(super) members: usize,
    /// How long the leader's report has been missing; `None` if it is not missing.
    pub(super) unreported_for: Option<Duration>,
}

impl Polling {
    /// Whether this node gets the members' status from the leader instead of polling them all.
    pub(super) fn wants_report(&self) -> bool {
        self.members > SMALL_CLUSTER && self.leader != Some(self.own)
    }

    pub(super) fn polls(&self, node: NodeNumber) -> bool {
        if !self.wants_report() || self.unreported_for.is_some_and(|time| time >= REPORT_TIMEOUT) {
            return true;
        }
        // Voters need each other's latencies and open connections for an election.
        let polls_voters = self.voters.contains(&self.own) || self.unreported_for.is_some();
        self.leader == Some(node) || polls_voters && self.voters.contains(&node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn polled(own: NodeNumber, members: usize, unreported_for: Option<Duration>) -> Vec<NodeNumber> {
        let polling = Polling { own, leader: Some(1), voters: [1, 2, 3].into(), members, unreported_for };
        (1..).take(members).filter(|node| *node != own && polling.polls(*node)).collect()
    }

    #[test]
    fn only_leader_polls_everyone_in_large_clusters() {
        assert_eq!(polled(1, 30, None).len(), 29);
        assert_eq!(polled(2, 30, None), [1, 3]);
        assert_eq!(polled(4, 30, None), [1]);
        assert_eq!(polled(4, 4, None), [1, 2, 3]);
    }

    #[test]
    fn learner_polls_more_nodes_when_the_leader_sends_no_report() {
        assert_eq!(polled(4, 30, Some(Duration::ZERO)), [1, 2, 3]);
        assert_eq!(polled(4, 30, Some(REPORT_TIMEOUT)).len(), 29);
    }
}
