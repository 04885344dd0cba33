//! The outcome of a room's move to another server.

use std::time::Duration;

use super::RoomError;
use crate::{
    adapter::AdapterError,
    model::{RoomId, RoomType, ServerId},
};

/// A room that has moved to another server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomMoved {
    /// The id of the migrated room.
    pub room_id: RoomId,
    /// The room's type.
    pub room_type: RoomType,
    /// The room's new owner.
    pub to: ServerId,
    /// The number of players in the room.
    pub players: usize,
    /// How long the room was paused: from its last action here until it ran on the other server.
    pub frozen: Duration,
}

/// Why a migration failed. If the room was running on this server, the room keeps running after every error except
/// [`Lost`](Self::Lost).
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum MigrationError {
    /// The room does not run on this server, or it ended first.
    #[error("room {0} does not run on this server")]
    NotHere(RoomId),
    /// This server is not registered, or its lease is over.
    #[error("this server is not registered in its cluster at the moment: try again")]
    NotServing,
    /// The room has no state to save, so no other server could continue it.
    #[error("room {0} has no state to save, so it cannot move to another server")]
    NothingToSave(RoomId),
    /// The room's state could not be saved.
    #[error(transparent)]
    Save(RoomError),
    /// The registry refused the offer: the target is full, draining, gone, or does not serve the type.
    #[error("the offer was refused: {0}")]
    Refused(AdapterError),
    /// The target did not claim the room in time, or could not restore it and gave it back.
    #[error("server {target} did not take the room: {reason}")]
    NotTaken {
        /// The server that the room was offered to.
        target: ServerId,
        /// A human-readable cause.
        reason: String,
    },
    /// The room was not ready in time: a hook is still running, or the registry does not answer.
    #[error("room {0} was not ready to move in time: a hook is still running, or the registry does not answer")]
    TimedOut(RoomId),
    /// Neither this server nor the target owns the room now.
    #[error("the room was lost during the move: {0}")]
    Lost(String),
}
