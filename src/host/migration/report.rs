//! The report of a drain, with the outcome for each room.

use std::time::Duration;

use serde::Serialize;

use crate::model::{RoomId, RoomType, ServerId};

/// The outcome of a drain for one room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", tag = "fate")]
#[non_exhaustive]
pub enum RoomFate {
    /// The room migrated to another server.
    #[serde(rename_all = "camelCase")]
    Moved {
        /// The room's new owner.
        to: ServerId,
        /// How long the room was paused: from its last action here until it ran on the other server.
        #[serde(rename = "frozenMs", serialize_with = "as_ms")]
        frozen: Duration,
    },
    /// No server could take the room. The room is saved, and resumes when a server can take it or a player joins.
    Parked,
    /// The room was disposed of.
    Disposed {
        /// Why the room was disposed of.
        reason: String,
    },
    /// The room is still on this server, was parked without its last state, or its outcome is unknown.
    Stayed {
        /// Why the room did not move.
        reason: String,
    },
}

/// One room of a drained server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct DrainedRoom {
    /// The room's id.
    pub room_id: RoomId,
    /// The room's type.
    pub room_type: RoomType,
    /// The number of players in the room.
    pub players: usize,
    /// The outcome for this room.
    #[serde(flatten)]
    pub fate: RoomFate,
}

/// The result of draining a server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct DrainReport {
    /// All rooms that the server had, in order of their ids.
    pub rooms: Vec<DrainedRoom>,
    /// How long the drain took.
    #[serde(rename = "tookMs", serialize_with = "as_ms")]
    pub took: Duration,
}

impl DrainReport {
    /// How many rooms moved to other servers.
    pub fn moved(&self) -> usize {
        self.count(|fate| matches!(fate, RoomFate::Moved { .. }))
    }

    /// How many rooms were parked.
    pub fn parked(&self) -> usize {
        self.count(|fate| *fate == RoomFate::Parked)
    }

    /// How many rooms were disposed of.
    pub fn disposed(&self) -> usize {
        self.count(|fate| matches!(fate, RoomFate::Disposed { .. }))
    }

    /// How many rooms have the outcome [`RoomFate::Stayed`].
    pub fn stayed(&self) -> usize {
        self.count(|fate| matches!(fate, RoomFate::Stayed { .. }))
    }

    /// How many players the moved rooms had.
    pub fn players_moved(&self) -> usize {
        let moved = self.rooms.iter().filter(|room| matches!(room.fate, RoomFate::Moved { .. }));
        moved.map(|room| room.players).sum()
    }

    fn count(&self, of: impl Fn(&RoomFate) -> bool) -> usize {
        self.rooms.iter().filter(|room| of(&room.fate)).count()
    }
}

fn as_ms<S: serde::Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(crate::clock::millis(*time))
}
