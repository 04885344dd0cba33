//! Lets the gateway limit and count the rooms that a join creates.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::{model::RoomId, room::JoinError};

/// Whether a join may create a room.
#[derive(Debug, Clone)]
pub(crate) enum RoomBudget {
    Unlimited,
    /// The join may create rooms, and records them in this list.
    Counted(Arc<Mutex<Vec<RoomId>>>),
    /// The join may only enter existing rooms, because the client's address has too many. Holds the message for
    /// the player.
    Exhausted(String),
}

impl RoomBudget {
    pub(crate) fn check(&self) -> Result<(), JoinError> {
        let Self::Exhausted(refusal) = self else { return Ok(()) };
        // Return `Invalid`, because clients would retry after `Unavailable`.
        Err(JoinError::Invalid(refusal.clone()))
    }

    pub(crate) fn record(&self, room_id: &RoomId) {
        if let Self::Counted(created) = self {
            created.lock().push(room_id.clone());
        }
    }
}
