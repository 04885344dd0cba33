//! Marks the rooms and seats that a matchmaking queue has created.
//!
//! The player's team is encoded in the seat id, because every record, snapshot and copy has that id and clients cannot
//! choose it. The layout is a 32-bit marker, an 8-bit team, a 32-bit party id and 56 random bits.

use crate::model::{Metadata, SeatId};

/// The room metadata key that records which queue created the room, and for which players.
pub(crate) const MATCH_LABEL: &str = "$match";

/// The top 32 bits of every seat id that a queue assigns.
pub(crate) const MARK: u128 = 0x7ea3_5ea7;

impl Metadata {
    /// The name of the queue that created the room, if any.
    pub(crate) fn queue(&self) -> Option<&str> {
        self.value(MATCH_LABEL)?["queue"].as_str()
    }

    /// Returns a copy with the match label replaced, or removed if `label` is `None`.
    pub(crate) fn with_match_label(&self, label: Option<serde_json::Value>) -> Self {
        self.with(MATCH_LABEL, label)
    }
}

impl SeatId {
    /// Generates the id of a seat in a match. `team` must be below 256, and `party` must not be 0.
    pub(crate) fn in_match(team: usize, party: Option<u32>) -> Self {
        Self(u128::from(party.unwrap_or(0)) << 56 | Self::random().0 >> 72).with_team(team)
    }

    /// Adds the match marker and the team to an id below 2⁸⁸.
    pub(crate) fn with_team(self, team: usize) -> Self {
        Self(MARK << 96 | (team as u128 & 0xff) << 88 | self.0)
    }

    /// Returns the team, or `None` if the seat is not part of a match.
    pub(crate) fn team(self) -> Option<usize> {
        (self.0 >> 96 == MARK).then(|| usize::from(self.0.to_be_bytes()[4]))
    }

    pub(crate) fn party(self) -> Option<u32> {
        u32::try_from(self.0 >> 56 & 0xffff_ffff).ok().filter(|party| *party != 0 && self.team().is_some())
    }
}
