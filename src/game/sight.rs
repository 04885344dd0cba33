//! Distance-based visibility.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::PlayerId;

/// Tracks which entities each player sees, by distance on a plane. See [visibility](crate::guide::action#visibility).
///
/// An entity becomes visible within `range` and stays visible up to `range + margin`, so it does not flicker at the
/// edge. Keep this in a field with `#[serde(skip)]`, and update it in `on_restore` too.
///
/// ```
/// # use roomraft::{game::Sight, prelude::*};
/// let mut sight = Sight::default();
/// let ada = PlayerId::new("ada").unwrap();
/// sight.update(100.0, 20.0, [(&ada, [0.0, 0.0])], [(&"near", [90.0, 0.0]), (&"far", [110.0, 0.0])]);
/// assert!(sight.sees(&ada, &"near") && !sight.sees(&ada, &"far"));
/// ```
#[derive(Debug, Clone)]
pub struct Sight<K> {
    seen: BTreeMap<PlayerId, BTreeSet<K>>,
}

impl<K> Default for Sight<K> {
    fn default() -> Self {
        Self { seen: BTreeMap::new() }
    }
}

impl<K: Ord + Clone> Sight<K> {
    /// Recomputes visibility from the positions of all players and entities. Uses a grid, so each player is compared
    /// only with nearby entities.
    pub fn update<'a>(
        &mut self,
        range: f64,
        margin: f64,
        players: impl IntoIterator<Item = (&'a PlayerId, [f64; 2])>,
        things: impl IntoIterator<Item = (&'a K, [f64; 2])>,
    ) where
        K: 'a,
    {
        let far = range + margin.max(0.0);
        #[expect(clippy::cast_possible_truncation, reason = "the cast saturates; distances are checked below")]
        let cell = |at: [f64; 2]| at.map(|along| i64::from((along / far).floor() as i32));
        let mut grid = BTreeMap::<_, Vec<_>>::new();
        for (key, at) in things {
            grid.entry(cell(at)).or_default().push((key, at));
        }
        let mut before = std::mem::take(&mut self.seen);
        for (player, eye) in players {
            let known = before.remove(player).unwrap_or_default();
            let [column, row] = cell(eye);
            let cells = (column - 1..=column + 1).flat_map(|column| grid.range([column, row - 1]..=[column, row + 1]));
            let seen = cells.flat_map(|(_, things)| things).filter(|(key, [x, y])| {
                let squared = (x - eye[0]).powi(2) + (y - eye[1]).powi(2);
                squared <= range * range || (squared <= far * far && known.contains(*key))
            });
            self.seen.insert(player.clone(), seen.map(|(key, _)| (*key).clone()).collect());
        }
    }

    /// Returns the entities that a player sees, in key order. Empty if the player was not in the last update.
    pub fn seen_by(&self, player: &PlayerId) -> impl Iterator<Item = &K> + use<'_, K> {
        self.seen.get(player).into_iter().flatten()
    }

    /// Whether a player sees this entity.
    pub fn sees(&self, player: &PlayerId, key: &K) -> bool {
        self.seen.get(player).is_some_and(|seen| seen.contains(key))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn entity_appears_within_range_and_disappears_beyond_the_margin(
            ticks in prop::collection::vec(prop::array::uniform16(prop::array::uniform2(-200.0..200.0_f64)), 1..8),
        ) {
            let mut sight = Sight::default();
            let ada = PlayerId::new("ada").unwrap();
            let keys: Vec<usize> = (0..15).collect();
            let mut expected: Vec<usize> = Vec::new();
            for [eye, things @ ..] in ticks {
                sight.update(100.0, 50.0, [(&ada, eye)], keys.iter().zip(things));
                let distance = |key: usize| (things[key][0] - eye[0]).hypot(things[key][1] - eye[1]);
                let limit = |key: &usize| if expected.contains(key) { 150.0 } else { 100.0 };
                expected = keys.iter().copied().filter(|key| distance(*key) <= limit(key)).collect();
                prop_assert_eq!(&sight.seen_by(&ada).copied().collect::<Vec<_>>(), &expected);
                prop_assert!(keys.iter().all(|key| sight.sees(&ada, key) == expected.contains(key)));
            }
        }
    }
}
