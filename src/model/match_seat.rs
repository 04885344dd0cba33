//! How a room and its seats show that a queue has made them.
//!
//! A seat's id is in every record, snapshot and copy, and no client can choose it. So it carries the player's team:
//! 32 bits of a mark, 8 of the team, 32 that the members of a party share, and 56 random ones.

use super::{Metadata, SeatId};

/// The key in a room's metadata that says which queue has made it, and for whom.
pub(crate) const MATCH_LABEL: &str = "$match";

/// `redis/scripts/join.lua` has the same number.
const MARK: u128 = 0x7ea3_5ea7;

impl Metadata {
    /// The queue that has made the room with this metadata.
    pub(crate) fn queue(&self) -> Option<&str> {
        self.value(MATCH_LABEL)?["queue"].as_str()
    }

    /// The same with another label of a match, or without one.
    pub(crate) fn with_match_label(&self, label: Option<serde_json::Value>) -> Self {
        self.with(MATCH_LABEL, label)
    }
}

impl SeatId {
    /// A new seat in a match. `team` is below 256, `party` is not 0.
    #[cfg(feature = "gateway")]
    pub(crate) fn in_match(team: usize, party: Option<u32>) -> Self {
        Self(u128::from(party.unwrap_or(0)) << 56 | rand::random::<u128>() >> 72).with_team(team)
    }

    /// Makes a number below 2⁸⁸ a seat in a match.
    pub(crate) fn with_team(self, team: usize) -> Self {
        Self(MARK << 96 | (team as u128 & 0xff) << 88 | self.0)
    }

    /// `None` unless it is a seat in a match.
    pub(crate) fn team(self) -> Option<usize> {
        (self.0 >> 96 == MARK).then(|| usize::from(self.0.to_be_bytes()[4]))
    }

    #[cfg(feature = "gateway")]
    pub(crate) fn party(self) -> Option<u32> {
        u32::try_from(self.0 >> 56 & 0xffff_ffff).ok().filter(|party| *party != 0 && self.team().is_some())
    }
}
