//! A room's private record, for the facts that the public [`RoomRegistration`](crate::model::RoomRegistration) lacks.

use serde::{Deserialize, Serialize};

use super::Registry;
use crate::model::RoomId;

/// A room's private record. Before [`Format::Eighth`](super::Format::Eighth) it keeps its default value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomDetails {
    /// The game release of the server that saved the room's snapshot; 0 if it is unknown.
    pub saved_by_release: u64,
}

impl Registry {
    pub(crate) fn room_details(&self, room_id: &RoomId) -> Option<&RoomDetails> {
        self.room_record(room_id).map(|room| &room.details)
    }
}
