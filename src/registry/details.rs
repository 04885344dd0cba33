//! A room's private record, for the facts that the public [`RoomRegistration`](crate::model::RoomRegistration) lacks.

use serde::{Deserialize, Serialize};

use super::{
    Probation, Registry, Reply, RetryBackoff,
    effects::{Effects, Outcome},
};
use crate::model::{RoomEpoch, RoomId};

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

/// The part of a room's private record that follows the room to another backend. Epochs and times mean nothing there.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CarriedDetails {
    /// Whether the reconnect grace was set for this room.
    pub has_own_grace: bool,
    /// [`Probation::pause_ms`], if the room is on probation.
    pub verdict_pause_ms: Option<u64>,
}

impl RoomDetails {
    pub(crate) fn carried(&self) -> CarriedDetails {
        let verdict_pause_ms = self.probation.as_ref().map(|probation| probation.pause_ms);
        CarriedDetails { has_own_grace: self.settings.own_grace_ms.is_some(), verdict_pause_ms }
    }
}

impl Registry {
    pub(super) fn carry_details(
        &mut self,
        effects: &mut Effects,
        room: &RoomEpoch,
        carried: CarriedDetails,
    ) -> Outcome {
        let (number, lost_at, judged) = (self.owned_room(room)?, effects.now_ms, room.epoch);
        let probation = |pause_ms| Box::new(Probation { lost_at, runs: Vec::new(), judged, pause_ms, release: 0 });
        self.change_room(effects, number, |room| {
            room.details.settings.own_grace_ms = carried.has_own_grace.then_some(room.grace_ms);
            room.details.probation = carried.verdict_pause_ms.map(probation);
        });
        Ok(Reply::Done)
    }

    pub(crate) fn room_details(&self, room_id: &RoomId) -> Option<&RoomDetails> {
        self.room_record(room_id).map(|room| &room.details)
    }
}
