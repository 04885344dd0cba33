//! A player's seat, as the client knows it.

use std::fmt;

use crate::model::{PlayerId, RoomId};

/// A seat that the client has taken.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Joined {
    /// The id of the joined room.
    pub room_id: RoomId,
    /// The player's id, which stays the same across reconnects.
    pub player_id: PlayerId,
    /// The secret for reconnecting. Anybody who has it can take the seat.
    pub session_token: String,
}

impl fmt::Debug for Joined {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Joined")
            .field("room_id", &self.room_id)
            .field("player_id", &self.player_id)
            .finish_non_exhaustive()
    }
}
