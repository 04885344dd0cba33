//! A room's saved state.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{PlayerId, RoomId, RoomType, SeatId};

/// A player in a snapshot.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlayerSnapshot {
    /// Its id.
    pub id: PlayerId,
    /// Its seat, so that a restored room knows whom to expect.
    pub seat_id: SeatId,
    /// Its data.
    pub data: Value,
}

/// A room's state at one moment, from which another server can restore it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomSnapshot {
    /// The room.
    pub room_id: RoomId,
    /// Its type.
    pub room_type: RoomType,
    /// For a [`game::Room`](crate::game::Room), `{"stateVersion": …, "readableBy": …, "state": …}` with the room under
    /// `state`. For other rooms, the value of [`RoomHooks::save`](crate::room::RoomHooks::save).
    pub state: Value,
    /// Its players and their data.
    pub players: Vec<PlayerSnapshot>,
    /// Whether it has ever had a player. One that has not waits for the first, wherever it is restored.
    #[serde(default)]
    pub was_joined: bool,
    /// Grows by one at each save of the room, also under a new owner; an older or equal one is refused.
    pub version: u64,
    /// When it was taken, in milliseconds since 1970; for people, never compared.
    pub timestamp: u64,
}

impl RoomSnapshot {
    /// How long it is kept while its room is parked, given the backend's setting. Zero is for ever.
    pub(crate) fn ttl(&self, configured: Duration) -> Duration {
        if self.room_type.is_single() { Duration::ZERO } else { configured }
    }
}
