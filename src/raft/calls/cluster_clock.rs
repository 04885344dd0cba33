//! Cluster time: a logical clock that ignores wall-clock jumps.
//!
//! Pure: the caller passes in the clock readings. In each term the leader starts from the newest applied timestamp and
//! advances it with its own monotonic clock. A leader change therefore loses the time since that timestamp. Cluster
//! time never runs faster than real time, so a lock or a seat may expire late, but never early.

use std::time::Duration;

use crate::clock::millis;

/// The clock with which a leader timestamps commands. `T` identifies a period of leadership.
#[derive(Debug, Clone, Default)]
pub(in crate::raft) struct ClusterClock<T = u64> {
    base: Option<Base<T>>,
}

/// The clock's starting point in a term.
#[derive(Debug, Clone, Copy)]
struct Base<T> {
    term: T,
    stamp_ms: u64,
    /// The monotonic time that corresponds to `stamp_ms`.
    boot: Duration,
}

impl<T: Copy + Eq> ClusterClock<T> {
    /// Returns cluster time in milliseconds. The caller must be the leader of `term`, and must have applied all entries
    /// of earlier terms. `applied_ms` is the newest applied timestamp. If it is 0, the cluster is new and time starts
    /// at `wall_ms`.
    pub(in crate::raft) fn now_ms(&mut self, term: T, applied_ms: u64, boot: Duration, wall_ms: u64) -> u64 {
        let stamp_ms = if applied_ms == 0 { wall_ms.max(1) } else { applied_ms };
        let base = match self.base {
            Some(base) if base.term == term => base,
            _ => *self.base.insert(Base { term, stamp_ms, boot }),
        };
        let continued = base.stamp_ms.saturating_add(millis(boot.saturating_sub(base.boot)));
        continued.max(applied_ms)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn wall_clock_is_used_only_at_the_start() {
        let mut clock = ClusterClock::default();
        assert_eq!(clock.now_ms(1, 0, at(50), 1_000), 1_000);
        assert_eq!(clock.now_ms(1, 1_000, at(60), 9_000_000), 1_010);
        assert_eq!(clock.now_ms(1, 1_010, at(65), 0), 1_015);
    }

    #[test]
    fn new_leader_in_the_same_term_starts_from_last_applied_timestamp() {
        let mut clock = ClusterClock::default();
        assert_eq!(clock.now_ms((3, 1), 1_000, at(0), 0), 1_000);
        assert_eq!(clock.now_ms((3, 1), 1_000, at(500), 0), 1_500);
        assert_eq!(clock.now_ms((3, 2), 1_000, at(900), 0), 1_000);
    }

    #[test]
    fn reelected_leader_starts_from_last_applied_timestamp() {
        let mut clock = ClusterClock::default();
        assert_eq!(clock.now_ms(1, 500, at(10), 7_000), 500);
        // Another node led for 20 s, but the applied timestamp advanced by only 300 ms.
        assert_eq!(clock.now_ms(3, 800, at(20_010), 7_000), 800);
        assert_eq!(clock.now_ms(3, 800, at(20_015), 7_000), 805);
    }

    /// An event in a simulated three-node cluster.
    #[derive(Debug, Clone)]
    enum Step {
        /// No writes for this many milliseconds.
        Idle(u64),
        /// The node with this index becomes the leader.
        Leads(usize),
        /// The leader timestamps a command that acquires a lock for this many milliseconds.
        Lock(u64),
        /// The leader timestamps a command that acquires no lock.
        Write,
        /// A node's wall clock jumps to this time.
        Jump(usize, u64),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            (0_u64..30_000).prop_map(Step::Idle),
            (0_usize..3).prop_map(Step::Leads),
            (1_u64..20_000).prop_map(Step::Lock),
            Just(Step::Write),
            (0_usize..3, 0_u64..1 << 50).prop_map(|(node, to)| Step::Jump(node, to)),
        ]
    }

    proptest! {
        #[test]
        fn locks_never_expire_early_when_the_leader_changes(steps in prop::collection::vec(step(), 1..60)) {
            let mut clocks: [ClusterClock; 3] = std::array::from_fn(|_| ClusterClock::default());
            // The nodes were started at different times.
            let booted = [5_000_000, 10, 900_000];
            let mut walls = [1_000, 2_000_000, 30];
            let mut real = 0_u64;
            let mut applied = 0_u64;
            let mut leader = 0;
            let mut term = 1;
            let mut locks = Vec::new();
            for step in steps {
                let length = match step {
                    Step::Idle(time) => {
                        real += time;
                        continue;
                    }
                    Step::Leads(node) => {
                        leader = node;
                        term += 1;
                        continue;
                    }
                    Step::Jump(node, to) => {
                        walls[node] = to;
                        continue;
                    }
                    Step::Lock(length) => Some(length),
                    Step::Write => None,
                };
                let stamp = clocks[leader].now_ms(term, applied, at(booted[leader] + real), walls[leader]);
                prop_assert!(stamp >= applied, "time went back from {applied} to {stamp}");
                applied = stamp;
                for (free_from, free_at) in &locks {
                    prop_assert!(applied < *free_at || real >= *free_from, "free at {real}, not at {free_from}");
                }
                locks.extend(length.map(|length| (real + length, applied.saturating_add(length))));
            }
        }
    }
}
