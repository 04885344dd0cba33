//! A room's private record, for the facts that the public [`RoomRegistration`](crate::model::RoomRegistration) lacks.

use serde::{Deserialize, Serialize};

use super::{
    Registry, Reply,
    effects::{Effects, Outcome},
};
use crate::model::{Epoch, RoomEpoch, RoomId};

/// A room's private record. Before [`Format::Eighth`](super::Format::Eighth) it keeps its default value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomDetails {
    /// The pause between automatic retries after a failure.
    pub backoff: RetryBackoff,
    /// The room's probation, which lasts from the loss of its server until the room has run for a while.
    pub probation: Option<Box<Probation>>,
    /// Whether a join has created the room, and its owner has not reported a player, a message or a request since.
    pub is_unused: bool,
    pub(crate) settings: RoomSettings,
}

/// The part of a room's private record that follows the room to another backend. Epochs and times mean nothing there.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CarriedDetails {
    /// Whether the reconnect grace was set for this room.
    pub has_own_grace: bool,
    /// The pause of the last verdict ([`Probation::pause_ms`]), if the room is on probation.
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
        let number = self.owned_room(room)?;
        let lost_at = effects.now_ms;
        let judged = room.epoch;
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

/// The record of a room on probation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probation {
    /// When the room last lost its server, in milliseconds of cluster time.
    pub lost_at: u64,
    /// The latest runs, oldest first.
    pub runs: Vec<(Epoch, Evidence)>,
    /// The epoch at which the room was last parked for crashes, or else put on probation.
    pub judged: Epoch,
    /// The pause of the last verdict in milliseconds; 0 if the pauses start afresh.
    pub pause_ms: u64,
    /// The newest release of the game that has tried to restore the room during its probation.
    pub release: u64,
}

/// What a room was doing when its run ended. A later variant replaces an earlier one. Stored by position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Evidence {
    /// The server was lost, and nobody has reported its crash markers. Verdicts ignore this.
    Unknown,
    /// The process ended while the room's code was not running.
    Innocent,
    /// The process ended while the room's code was running.
    Running,
    /// The process aborted while the room's code was running. Servers of format 8 also report this for any death
    /// during the room's first polls.
    Aborted,
}

/// The backoff of a failed room.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetryBackoff {
    /// The current or next pause in milliseconds, without jitter; 0 if the room has never failed.
    pub pause_ms: u64,
    /// The time of the last automatic retry, in milliseconds of cluster time; 0 if there was none.
    pub retried_at: u64,
}

/// How a room's settings differ from those of its type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RoomSettings {
    /// Whether `max_players` was set for this room.
    pub(crate) has_own_max_players: bool,
    /// The reconnect grace in milliseconds, if it was set for this room.
    pub(crate) own_grace_ms: Option<u64>,
    /// The type's `max_players`, while more seats than that are taken. The room's limit falls with each freed seat.
    pub(crate) shrinks_to: Option<u32>,
}
