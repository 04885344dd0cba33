//! Remembers the voters that lost their vote to a learner during a short absence, such as a restart. Pure.
//!
//! Every node keeps this record, because the leader changes often while nodes restart. A node that has not seen the
//! absence begin records nothing: the swap may be old, or the voter may have been gone for long.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;

use crate::raft::types::NodeNumber;

/// What a node knows of the members at one moment.
#[derive(Debug)]
pub(super) struct Observation {
    pub(super) members: BTreeSet<NodeNumber>,
    /// Never a joint configuration.
    pub(super) voters: BTreeSet<NodeNumber>,
    pub(super) running: BTreeSet<NodeNumber>,
}

#[derive(Debug)]
pub(super) struct Swaps {
    own: NodeNumber,
    /// How long a voter may be away.
    patience: Duration,
    /// When this node started; `None` once it has voted. A node that joins during the absence cannot see it begin, but
    /// must know that it is the stand-in if it leads.
    learner_since: Option<Instant>,
    voters: BTreeSet<NodeNumber>,
    last_seen: BTreeMap<NodeNumber, Instant>,
    pending: Vec<Swap>,
}

#[derive(Debug)]
struct Swap {
    voter: NodeNumber,
    stand_in: NodeNumber,
    /// When the voter must be back; `None` once it is.
    deadline: Option<Instant>,
}

impl Swaps {
    pub(super) fn new(own: NodeNumber, patience: Duration, now: Instant) -> Self {
        let (voters, last_seen, pending) = Default::default();
        Self { own, patience, learner_since: Some(now), voters, last_seen, pending }
    }

    pub(super) fn observe(&mut self, Observation { members, voters, running }: &Observation, now: Instant) {
        let former = std::mem::replace(&mut self.voters, voters.clone());
        for (voter, stand_in) in former.difference(voters).zip(voters.difference(&former)) {
            let last_seen = self.last_seen.get(voter).copied().or(self.learner_since.filter(|_| *stand_in == self.own));
            let deadline = last_seen.filter(|_| !running.contains(voter)).map(|seen| seen + self.patience);
            self.record(*voter, *stand_in, deadline);
        }
        self.learner_since.take_if(|_| voters.contains(&self.own));
        self.last_seen.retain(|node, _| members.contains(node));
        self.last_seen.extend(running.iter().map(|node| (*node, now)));
        self.pending.retain_mut(|Swap { voter, stand_in, deadline }| {
            let is_in_time = deadline.is_none_or(|deadline| now < deadline);
            deadline.take_if(|_| running.contains(voter));
            is_in_time && members.contains(voter) && !voters.contains(voter) && voters.contains(stand_in)
        });
    }

    /// Returns who has the vote of `voter`, if `voter` came back in time.
    pub(super) fn stand_in_of(&self, voter: NodeNumber) -> Option<NodeNumber> {
        self.pending.iter().find(|swap| swap.voter == voter && swap.deadline.is_none()).map(|swap| swap.stand_in)
    }

    pub(super) fn forget(&mut self, voter: NodeNumber) {
        self.pending.retain(|swap| swap.voter != voter);
    }

    /// Records that the vote of `from` has gone to `to`. `deadline` is `None` unless `from` is known to be away.
    fn record(&mut self, from: NodeNumber, to: NodeNumber, deadline: Option<Instant>) {
        // A voter that gets another's vote passes its claim on to that one.
        let stand_in = self.pending.iter().find(|swap| swap.voter == to).map_or(to, |swap| swap.stand_in);
        match self.pending.iter_mut().find(|swap| swap.stand_in == from) {
            // A stand-in has no claim to the vote.
            Some(swap) => swap.stand_in = stand_in,
            None if deadline.is_some() => self.pending.push(Swap { voter: from, stand_in, deadline }),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows the node `own` these voters and running members at these seconds. Returns its stand-in for node 0.
    fn stand_in_after(own: NodeNumber, moments: &[(u64, [NodeNumber; 3], &[NodeNumber])]) -> Option<NodeNumber> {
        let began = Instant::now();
        let mut swaps = Swaps::new(own, Duration::from_secs(30), began);
        for (second, voters, running) in moments {
            let members = (0..4).collect();
            let running = running.iter().copied().collect();
            swaps.observe(
                &Observation { members, voters: (*voters).into(), running },
                began + Duration::from_secs(*second),
            );
        }
        swaps.stand_in_of(0)
    }

    const ALL: &[NodeNumber] = &[0, 1, 2, 3];
    const OTHERS: &[NodeNumber] = &[1, 2, 3];

    #[test]
    fn the_time_counts_from_the_start_of_the_absence() {
        let back_at =
            |second| stand_in_after(1, &[(0, [0, 1, 2], ALL), (20, [1, 2, 3], OTHERS), (second, [1, 2, 3], ALL)]);
        assert_eq!([back_at(29), back_at(30)], [Some(3), None]);
    }

    #[test]
    fn only_the_stand_in_records_an_absence_that_it_did_not_see_begin() {
        let moments = [(0, [0, 1, 2], OTHERS), (1, [1, 2, 3], OTHERS), (2, [1, 2, 3], ALL)];
        assert_eq!([1, 3].map(|own| stand_in_after(own, &moments)), [None, Some(3)]);
    }

    #[test]
    fn old_swap_that_a_restarted_node_learns_of_is_not_recorded() {
        assert_eq!(stand_in_after(1, &[(0, [0, 1, 2], ALL), (1, [1, 2, 3], ALL)]), None);
    }

    #[test]
    fn voter_that_gets_its_vote_back_is_no_stand_in() {
        let moments = [(0, [1, 2, 3], OTHERS), (1, [0, 1, 2], OTHERS), (2, [1, 2, 3], OTHERS), (3, [1, 2, 3], ALL)];
        assert_eq!(stand_in_after(3, &moments), None);
    }
}
