//! Estimates the age of a cluster timestamp, so that it can be shown as wall-clock time. Pure.
//!
//! Cluster time starts at the founder's wall clock, and falls behind at each election and while the cluster is down.
//! Moving it forward would expire locks early. Instead each node measures the lag: its monotonic time on seeing a
//! timestamp, minus that timestamp. The true lag never shrinks, so each measurement is also an upper bound for all
//! earlier timestamps.

use std::collections::VecDeque;

/// Threshold for recording that cluster time has fallen further behind. Smaller increases count as commit latency.
const LATENCY_MS: i128 = 1000;
/// Maximum number of lag measurements kept. Timestamps that precede them all use the oldest measurement.
const PERIODS_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct StampAges {
    /// The measured lag of cluster time for each range of timestamps. Both timestamps and lags are in ascending order.
    periods: VecDeque<Period>,
}

#[derive(Debug)]
struct Period {
    last_stamp_ms: u64,
    lag_ms: i128,
}

impl StampAges {
    /// Records the newest applied timestamp, seen at monotonic time `boot_ms`.
    pub(super) fn observe(&mut self, stamp_ms: u64, boot_ms: u64) {
        if stamp_ms <= self.periods.back().map_or(0, |last| last.last_stamp_ms) {
            return;
        }
        let lag_ms = i128::from(boot_ms) - i128::from(stamp_ms);
        self.periods.truncate(self.periods.partition_point(|period| period.lag_ms < lag_ms));
        match self.periods.back_mut() {
            Some(last) if lag_ms - last.lag_ms < LATENCY_MS => last.last_stamp_ms = stamp_ms,
            _ => self.periods.push_back(Period { last_stamp_ms: stamp_ms, lag_ms }),
        }
        if self.periods.len() > PERIODS_MAX {
            self.periods.pop_front();
        }
    }

    /// Returns a timestamp's age: negative if it is in the future, `None` before the first observation.
    pub(super) fn age_ms(&self, stamp_ms: u64, boot_ms: u64) -> Option<i128> {
        let at = self.periods.partition_point(|period| period.last_stamp_ms < stamp_ms);
        let period = self.periods.get(at).or(self.periods.back())?;
        Some(i128::from(boot_ms) - i128::from(stamp_ms) - period.lag_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(observations: &[(u64, u64)]) -> StampAges {
        let mut ages = StampAges::default();
        for (stamp_ms, boot_ms) in observations {
            ages.observe(*stamp_ms, *boot_ms);
        }
        ages
    }

    #[test]
    fn age_of_a_timestamp_includes_time_lost_in_a_later_election() {
        let ages = after(&[(5_000, 100), (5_000, 50_000), (5_010, 60_000)]);
        assert_eq!([5_000, 5_010, 9_010].map(|stamp| ages.age_ms(stamp, 61_000)), [60_900, 1_000, -3_000].map(Some));
    }

    #[test]
    fn later_observation_corrects_an_underestimated_age() {
        assert_eq!(after(&[(5_000, 100), (95_000, 200)]).age_ms(5_000, 200), Some(90_000));
        assert_eq!(after(&[(0, 100)]).age_ms(5_000, 200), None);
    }
}
