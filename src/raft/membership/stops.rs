//! Decides which stopped members are unlikely to return. Pure.
//!
//! Every node keeps this record, because the leader changes often while machines are replaced.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;

use crate::raft::types::NodeNumber;

/// For each stopped member, when it stopped and who the members were then.
#[derive(Debug, Default)]
pub(super) struct Stops(BTreeMap<NodeNumber, (Instant, BTreeSet<NodeNumber>)>);

impl Stops {
    /// Returns the members that stopped at least `patience` ago, or before another member joined.
    pub(super) fn replaceable(
        &mut self,
        members: &BTreeSet<NodeNumber>,
        stopped: &BTreeSet<NodeNumber>,
        patience: Duration,
        now: Instant,
    ) -> BTreeSet<NodeNumber> {
        self.0.retain(|node, _| stopped.contains(node));
        let is_replaceable = |node: &NodeNumber| {
            let (stopped_at, earlier) = self.0.entry(*node).or_insert_with(|| (now, members.clone()));
            now - *stopped_at >= patience || !members.is_subset(earlier)
        };
        stopped.iter().copied().filter(is_replaceable).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_time_or_a_later_member_makes_a_stopped_one_replaceable() {
        let mut stops = Stops::default();
        let began = Instant::now();
        let mut at = |second, members: NodeNumber, stopped: &[NodeNumber]| {
            let members = (0..members).collect();
            let stopped = stopped.iter().copied().collect();
            let now = began + Duration::from_secs(second);
            stops.replaceable(&members, &stopped, Duration::from_secs(30), now).into_iter().collect::<Vec<_>>()
        };
        assert!(at(0, 5, &[0]).is_empty());
        assert_eq!(at(1, 6, &[0, 1]), [0]);
        assert!(at(2, 6, &[1]).is_empty());
        assert_eq!(at(31, 6, &[0, 1]), [1], "a start in between counts anew");
    }
}
