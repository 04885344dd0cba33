//! A room's saved state.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{PlayerId, RoomId, RoomType, SeatId};

/// A player in a snapshot.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlayerSnapshot {
    /// The player's id.
    pub id: PlayerId,
    /// The player's seat, so that a restored room knows which players may reconnect.
    pub seat_id: SeatId,
    /// The player's data.
    pub data: Value,
}

/// A room's state at one moment, from which another server can restore it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomSnapshot {
    /// The room.
    pub room_id: RoomId,
    /// The room type.
    pub room_type: RoomType,
    /// The saved game state. A [`game::Room`](crate::game::Room) is saved as
    /// `{"stateVersion": …, "readableBy": …, "state": …}`, with its fields under `state`. Other rooms save the result
    /// of [`RoomHooks::save`](crate::room::RoomHooks::save).
    pub state: Value,
    /// The players and their data.
    pub players: Vec<PlayerSnapshot>,
    /// Whether a player has ever joined. If not, the restored room keeps waiting for its first player.
    #[serde(default)]
    pub was_joined: bool,
    /// The snapshot's version, which increases with each save, even across owners. A snapshot is rejected unless it is
    /// newer than the stored one.
    pub version: u64,
    /// When the snapshot was taken, in milliseconds since 1970. Informational; never used for ordering.
    pub timestamp: u64,
}
