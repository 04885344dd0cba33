//! The measured round trips to other nodes. The caller passes in the time.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

use crate::raft::types::NodeNumber;

/// The round-trip time is the minimum of this many samples, to filter out handshakes, packet loss and pauses.
const SAMPLES: usize = 3;
/// A voter that has not answered for this long does not count towards a majority.
const ALIVE_FOR: Duration = Duration::from_secs(3);
/// How long the latency samples of an unreachable node are kept. Must be longer than a failover.
const KEEP_FOR: Duration = Duration::from_secs(30);
/// Interval between latency measurements for nodes that are not polled regularly.
const MEASURE_EVERY: Duration = Duration::from_mins(10);
/// Round trips that differ by no more than this count as equal.
const TOLERANCE: Duration = Duration::from_millis(1);

/// The latest samples for each node, oldest first.
#[derive(Debug, Default)]
pub(in crate::raft) struct Latencies {
    samples: BTreeMap<NodeNumber, VecDeque<(Instant, Duration)>>,
    /// Whether the application has asked for the round trips to all members.
    pub(in crate::raft) is_wanted: bool,
}

impl Latencies {
    pub(in crate::raft) fn record(&mut self, node: NodeNumber, round_trip: Duration, now: Instant) {
        let samples = self.samples.entry(node).or_default();
        if samples.len() == SAMPLES {
            samples.pop_front();
        }
        samples.push_back((now, round_trip));
    }

    /// Forgets the nodes that are unreachable and have no recent sample.
    pub(in crate::raft) fn prune(&mut self, is_reachable: impl Fn(NodeNumber) -> bool, now: Instant) {
        self.samples
            .retain(|node, samples| is_reachable(*node) || samples.back().is_some_and(|(at, _)| now - *at < KEEP_FOR));
    }

    /// Returns the round-trip time to `node`, or `None` until there are enough samples.
    pub(in crate::raft) fn round_trip(&self, node: NodeNumber) -> Option<Duration> {
        let samples = self.samples.get(&node).filter(|samples| samples.len() == SAMPLES)?;
        samples.iter().map(|(_, round_trip)| *round_trip).min()
    }

    /// Whether `node` is known to be as near as the nearest of `others`.
    pub(in crate::raft) fn is_as_near_as(&self, node: NodeNumber, others: &[NodeNumber]) -> bool {
        let nearest = others.iter().filter_map(|other| self.round_trip(*other)).min();
        self.round_trip(node).zip(nearest).is_some_and(|(round_trip, nearest)| round_trip <= nearest + TOLERANCE)
    }

    pub(in crate::raft) fn needs_sample(&self, node: NodeNumber, now: Instant) -> bool {
        let oldest = self.samples.get(&node).filter(|samples| samples.len() == SAMPLES).and_then(VecDeque::front);
        oldest.is_none_or(|(at, _)| now - *at >= MEASURE_EVERY)
    }

    pub(super) fn longest(&self, counts: impl Fn(NodeNumber) -> bool) -> Duration {
        let nodes = self.samples.keys().copied().filter(|node| counts(*node));
        nodes.filter_map(|node| self.round_trip(node)).max().unwrap_or_default()
    }

    /// Returns the round-trip time from the node `own` to a majority of the voters. This would be the node's commit
    /// latency as leader.
    pub(in crate::raft) fn to_majority(
        &self,
        own: NodeNumber,
        voters: &BTreeSet<NodeNumber>,
        now: Instant,
    ) -> Option<Duration> {
        let round_trip = |node: &NodeNumber| {
            if *node == own {
                return Some(Duration::ZERO);
            }
            let (answered, _) = self.samples.get(node)?.back()?;
            self.round_trip(*node).filter(|_| now - *answered < ALIVE_FOR)
        };
        let mut round_trips: Vec<_> = voters.iter().filter_map(round_trip).collect();
        round_trips.sort_unstable();
        round_trips.get(voters.len() / 2).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    #[test]
    fn round_trip_estimate_ignores_latency_spikes() {
        let mut latencies = Latencies::default();
        let now = Instant::now();
        let seen = [450, 1, 800, 150, 160, 2].map(|sample| {
            latencies.record(2, MS(sample), now);
            latencies.round_trip(2)
        });
        assert_eq!(seen, [None, None, Some(MS(1)), Some(MS(1)), Some(MS(150)), Some(MS(2))]);
    }

    #[test]
    fn node_is_compared_with_the_nearest_measured_one() {
        let mut latencies = Latencies::default();
        for (node, round_trip) in [(1, 1), (2, 2), (3, 4)].repeat(SAMPLES) {
            latencies.record(node, MS(round_trip), Instant::now());
        }
        assert_eq!([2, 3, 4].map(|node| latencies.is_as_near_as(node, &[1, 3, 4])), [true, false, false]);
        assert!(!latencies.is_as_near_as(1, &[]));
    }

    #[test]
    fn silent_voter_is_ignored_for_quorum_latency_and_later_forgotten() {
        let mut latencies = Latencies::default();
        let now = Instant::now();
        let voters = [1, 2, 3].into();
        for _ in 0..SAMPLES {
            latencies.record(2, MS(1), now);
            latencies.record(3, MS(200), now);
        }
        assert_eq!(latencies.to_majority(1, &voters, now), Some(MS(1)));
        latencies.record(3, MS(200), now + ALIVE_FOR);
        assert_eq!(latencies.to_majority(1, &voters, now + ALIVE_FOR), Some(MS(200)));
        latencies.prune(|_| false, now + KEEP_FOR);
        assert_eq!([2, 3].map(|node| latencies.round_trip(node)), [None, Some(MS(200))]);
    }
}
