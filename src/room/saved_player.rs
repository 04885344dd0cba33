//! A player's entry in a snapshot.

use serde::{Deserialize, Serialize};

use super::{Player, output::counts::Counts};
use crate::{
    host::standby::CopiedPlayer,
    model::{PlayerId, PlayerSnapshot, SeatId},
    util::key_order::Ordered,
};

/// Has the JSON of a [`PlayerSnapshot`], whose readers ignore the counts.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SavedPlayer {
    pub(crate) id: PlayerId,
    pub(crate) seat_id: SeatId,
    pub(crate) data: Ordered,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) counts: Option<Counts>,
}

impl SavedPlayer {
    pub(crate) fn of(player: &Player, has_counts: bool) -> Self {
        let counts = Some(player.counts()).filter(|counts| has_counts && (counts.is_used || counts.rollback.is_some()));
        Self { id: player.id().clone(), seat_id: player.seat_id(), data: player.ordered_data(), counts }
    }
}

impl From<PlayerSnapshot> for SavedPlayer {
    fn from(PlayerSnapshot { id, seat_id, data }: PlayerSnapshot) -> Self {
        Self { id, seat_id, data: data.into(), counts: None }
    }
}

impl CopiedPlayer {
    pub(crate) fn all(players: &[Player]) -> Vec<Self> {
        let logins = Player::logins(players);
        players
            .iter()
            .map(|player| Self {
                id: player.id().clone(),
                seat_id: player.seat_id(),
                data: player.ordered_data(),
                login: logins.on_seat(player.seat_id()),
            })
            .collect()
    }
}
