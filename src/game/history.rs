//! Position history for lag compensation: checks a shot against the positions that the shooter saw.

use std::collections::{BTreeMap, VecDeque};

/// The positions of the last `TICKS` ticks, in `N` dimensions. See [rewind](crate::guide::action#rewind).
///
/// `TICKS` limits how far back a client can rewind. Keep the history in a field with `#[serde(skip)]`; it is empty
/// after a restore.
///
/// ```
/// let mut history = roomraft::game::History::<&str, 15>::default();
/// history.record(1, [("ada", [0.0, 0.0])]);
/// history.record(2, [("ada", [10.0, 0.0])]);
/// assert_eq!(history.at(1.5).collect::<Vec<_>>(), [(&"ada", [5.0, 0.0])]);
/// ```
#[derive(Debug, Clone)]
pub struct History<K, const TICKS: u64, const N: usize = 2> {
    /// The recorded ticks with their entity positions, oldest first.
    frames: VecDeque<(u64, BTreeMap<K, [f64; N]>)>,
}

impl<K, const TICKS: u64, const N: usize> Default for History<K, TICKS, N> {
    fn default() -> Self {
        Self { frames: VecDeque::new() }
    }
}

impl<K: Ord, const TICKS: u64, const N: usize> History<K, TICKS, N> {
    /// Adds the positions of a tick. Call it at the end of `on_tick`, with `ctx.tick()`.
    pub fn record(&mut self, tick: u64, positions: impl IntoIterator<Item = (K, [f64; N])>) {
        self.frames.retain(|(then, _)| *then < tick && tick - then < TICKS);
        self.frames.push_back((tick, positions.into_iter().collect()));
    }

    /// Removes an entity from all recorded ticks. Call this when the entity dies or teleports, so that it cannot be hit
    /// at its old position.
    pub fn forget(&mut self, key: &K) {
        for (_, positions) in &mut self.frames {
            positions.remove(key);
        }
    }

    /// Returns the entities and their positions at `tick`, interpolated as on clients. `tick` is clamped to the
    /// recorded range.
    #[expect(clippy::cast_precision_loss, reason = "ticks stay below 2^53")]
    pub fn at(&self, tick: f64) -> impl Iterator<Item = (&K, [f64; N])> {
        let index = self.frames.iter().rposition(|(then, _)| *then as f64 <= tick);
        let after = index.and_then(|index| self.frames.get(index + 1));
        self.frames.get(index.unwrap_or(0)).into_iter().flat_map(move |(then, before)| {
            before.iter().map(move |(key, from)| {
                let Some((next, Some(to))) = after.map(|(next, after)| (next, after.get(key))) else {
                    return (key, *from);
                };
                let part = (tick - *then as f64) / (next - then) as f64;
                (key, std::array::from_fn(|axis| from[axis] + (to[axis] - from[axis]) * part))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn rewind_is_clamped_to_recorded_ticks(
            gaps in prop::collection::vec(1..4_u32, 1..40),
            claim in prop_oneof![-10.0..130.0_f64, prop::num::f64::ANY],
        ) {
            // Use the tick number as the position.
            let mut history = History::<(), 8, 1>::default();
            let mut now = 0;
            let mut ticks = Vec::new();
            for gap in gaps {
                now += gap;
                ticks.push(now);
                history.record(now.into(), [((), [now.into()])]);
            }
            let oldest = f64::from(*ticks.iter().find(|tick| now - **tick < 8).unwrap());
            let expected = if f64::is_nan(claim) { oldest } else { claim.clamp(oldest, now.into()) };
            let [judged] = history.at(claim).next().unwrap().1;
            prop_assert!((judged - expected).abs() < 1e-9, "{judged} for {expected}");
        }
    }

    #[test]
    fn history_omits_entities_that_were_removed_or_absent_at_the_tick() {
        let mut history = History::<_, 8, 1>::default();
        assert_eq!(history.at(1.0).count(), 0);
        history.record(1, [("gone", [1.0]), ("dead", [1.0])]);
        history.record(2, [("new", [2.0]), ("dead", [2.0])]);
        history.forget(&"dead");
        assert_eq!(history.at(1.9).collect::<Vec<_>>(), [(&"gone", [1.0])]);
        assert_eq!(history.at(2.0).collect::<Vec<_>>(), [(&"new", [2.0])]);
    }
}
