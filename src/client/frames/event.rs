//! What a game learns about its seat.

use bytes::Bytes;

use super::match_options::Waiting;
use crate::client::{ClientError, Message};

/// How far a [`Seat`](crate::client::Seat) is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// The player waits for a server, a match or the room's first state.
    #[default]
    Joining,
    /// The player is in the room.
    Playing,
    /// The connection is lost or the room moves. The client tries all addresses for a minute.
    Reconnecting,
    /// The seat is gone, or was never taken. This is final.
    Left,
}

/// What has happened since the last [`Seat::update`](crate::client::Seat::update).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum SeatEvent {
    /// News from the queue, about every 3 s.
    Waiting(Waiting),
    /// The player is in the room, and has its state if it shows one.
    Joined,
    /// The shared or the player's own state has changed, once or several times.
    StateChanged,
    /// A message from the room. Each arrives once and in order, or else the type `$missed` comes first.
    Message(Message),
    /// Raw bytes from the room.
    Binary(Bytes),
    /// The client reconnects, for this reason.
    Reconnecting(ClientError),
    /// The player is back in the same seat.
    Reconnected,
    /// The room has lost its server, and continues from a copy or snapshot. Its state may be older than before.
    RolledBack,
    /// The room may or may not have handled these messages: its server has crashed, more than 600 were unacknowledged
    /// when the connection was lost, or the seat has ended. They are not sent again.
    Uncertain(Vec<Message>),
    /// These messages still waited for a connection when the seat ended.
    Unsent(Vec<Message>),
    /// The room has rejected a message, a limit was exceeded, or a state cannot be read exactly or smoothed. The game
    /// goes on.
    Error(String),
    /// The last event: the join has failed or the seat is lost. There is no error after `leave`.
    Left(Option<ClientError>),
}
