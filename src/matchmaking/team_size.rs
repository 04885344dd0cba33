//! How many players a team has.

use std::ops::RangeInclusive;

/// A number of players, such as `4`, or a range, such as `2..=8`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TeamSize {
    pub(super) min: usize,
    pub(super) max: usize,
}

impl From<usize> for TeamSize {
    fn from(players: usize) -> Self {
        Self { min: players, max: players }
    }
}

impl From<RangeInclusive<usize>> for TeamSize {
    fn from(players: RangeInclusive<usize>) -> Self {
        Self { min: *players.start(), max: *players.end() }
    }
}
