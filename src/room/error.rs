//! Errors of rooms and of joins.

use serde::{Deserialize, Serialize};

use crate::{
    adapter::{AdapterError, Retryable},
    model::RoomId,
    protocol::RequestError,
    registry::Rejection,
};

/// The error type that hooks return and [`on_error`](super::RoomHooks::on_error) receives.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RoomError {
    /// The game's own error. If `on_join` returns it, the player is refused with this text.
    #[error("{0}")]
    Game(String),
    /// A hook panicked: the room starts again from its [latest copy](crate::guide::rooms#errors-and-panics).
    #[error("the room panicked: {0}")]
    Panicked(String),
    /// A hook did not return in time. The timeout is handled like a panic.
    #[error("{hook} took longer than {seconds} s")]
    TimedOut {
        /// The hook's name.
        hook: &'static str,
        /// The time limit, in seconds.
        seconds: u64,
    },
    /// No handler is registered for this type of message.
    #[error("messages of type {0:?} are not understood here")]
    UnknownMessage(String),
    /// The data of a message is not what its handler expects.
    #[error("malformed data: {0}")]
    Malformed(String),
    /// The room saves no state.
    #[error("this room has no state to save: its `save` gives none")]
    NothingToSave,
    /// The snapshot could not be stored.
    #[error("the snapshot could not be kept: {0}")]
    Save(AdapterError),
    /// The player is in no room of this server.
    #[error("the player is in no room here: join one first")]
    NotInRoom,
    /// The room has ended, or runs on another server.
    #[error("the room is not running on this server")]
    Ended,
    /// A request to another room or to a service has failed.
    #[error(transparent)]
    Request(#[from] RequestError),
}

impl RoomError {
    /// Whether this error stops the running room: a panic or a hook timeout.
    pub fn is_fatal(&self) -> bool {
        matches!(self, Self::Panicked(_) | Self::TimedOut { .. })
    }
}

impl From<String> for RoomError {
    fn from(message: String) -> Self {
        Self::Game(message)
    }
}

impl From<&str> for RoomError {
    fn from(message: &str) -> Self {
        Self::Game(message.to_owned())
    }
}

impl From<serde_json::Error> for RoomError {
    fn from(error: serde_json::Error) -> Self {
        Self::Malformed(error.to_string())
    }
}

/// Why a join failed. Any seat that was taken for the player is freed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// No such room, type or session; or the room is full or locked.
    #[error("{0}")]
    NotFound(String),
    /// The join is not possible now, because of a lost quorum, a drain or a lack of capacity. A retry later or on
    /// another server may help.
    #[error("{0}")]
    Unavailable(String),
    /// The request itself is wrong, or its player is banned.
    #[error("{0}")]
    Invalid(String),
    /// An internal error of this server.
    #[error("{0}")]
    Internal(String),
    /// The room refused this player. Another room may accept it.
    #[error("{reason}")]
    Refused {
        /// The room that refused the player.
        room_id: RoomId,
        /// The reason that the room gave.
        reason: String,
    },
}

pub(crate) fn session_over() -> JoinError {
    JoinError::NotFound("the session is unknown or over: join again".to_owned())
}

pub(in crate::room) fn seat_is_being_freed() -> JoinError {
    JoinError::Unavailable("the seat is being freed: try again".to_owned())
}

/// Whether the error says that this server no longer owns the room.
pub(crate) fn is_loss(error: &AdapterError) -> bool {
    matches!(
        error,
        AdapterError::Fenced { .. }
            | AdapterError::Disconnected
            | AdapterError::Rejected(Rejection::RoomUnknown(_) | Rejection::ServerUnknown(_))
    )
}

impl Retryable for RoomError {
    fn is_retryable(&self) -> bool {
        matches!(self, Self::Save(error) if error.is_temporary())
    }
}
