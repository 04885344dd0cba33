//! A room's private record, for the facts that the public [`RoomRegistration`](crate::model::RoomRegistration) lacks.

use serde::{Deserialize, Serialize};

use super::{Probation, Registry, RetryBackoff};
use crate::model::RoomId;

/// A room's private record. Before [`Format::Eighth`](super::Format::Eighth) it keeps its default value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomDetails {
    /// The pause between automatic retries after a failure.
    pub backoff: RetryBackoff,
    /// Set from the loss of the room's server until the room has run for a while.
    pub probation: Option<Box<Probation>>,
    /// Whether a join has created the room, and its owner has not reported a player, a message or a request since.
    pub is_unused: bool,
    pub(crate) settings: super::settings::RoomSettings,
}

impl Registry {
    pub(crate) fn room_details(&self, room_id: &RoomId) -> Option<&RoomDetails> {
        self.room_record(room_id).map(|room| &room.details)
    }
}
