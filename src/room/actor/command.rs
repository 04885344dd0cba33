//! What a room's task receives: commands, outcomes of its background work, requests to end.

use std::any::Any;

use serde_json::Value;
use tokio::sync::oneshot;

use super::move_out::MoveOrder;
use crate::{
    adapter::AdapterResult,
    model::{PlayerId, RoomUpdate, SeatGrant, SeatId},
    room::{
        Connection, ConnectionId, JoinError, JoinedRoom, Responder, RoomError,
        entry::token::SessionToken,
        migration::Forwarded,
        player_message::PlayerMessage,
        requests::{Asked, OpenRequest},
        saves::{Reason, Unsaved},
    },
};

/// One item of a room's mailbox.
pub(crate) enum RoomCommand {
    /// A player joins. In the registry its seat is joined already.
    Join(Box<PlayerJoin>),
    /// Somebody wants to watch.
    Watch(Box<PlayerJoin>),
    /// A player reconnects.
    Reconnect(Box<SeatEntry>),
    /// A connection ended.
    Disconnected { player_id: PlayerId, connection: ConnectionId },
    /// A player leaves; `done` is answered after `on_leave`.
    Leave { player_id: PlayerId, leaver: Leaver, reason: String, done: oneshot::Sender<()> },
    /// A player's message. In a box, since an empty mailbox has memory for 32 already.
    Message { player_id: PlayerId, message: Box<PlayerMessage> },
    /// A message from elsewhere in the cluster.
    Remote { message_type: String, data: Value, player_id: Option<PlayerId> },
    /// What reached the room's former server too late.
    Forwarded(Forwarded),
    /// Say when everything before it is done, and its messages are sent.
    Settle { done: oneshot::Sender<()> },
    /// Save the state now.
    Save { reply: oneshot::Sender<Result<u64, RoomError>> },
    /// Say what a save would write now.
    #[cfg(feature = "gateway")]
    Inspect { reply: oneshot::Sender<Result<Option<Value>, RoomError>> },
    /// Move to another server.
    MoveOut(Box<MoveOrder>),
}

/// By whom a player leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leaver {
    /// By whoever speaks for it.
    Anybody,
    /// By this connection. It means nothing once another one has the seat.
    Seated(ConnectionId),
    /// By this connection, with which it has come anew. The one that has the seat is told.
    Newcomer(ConnectionId),
}

/// A player that joins.
pub(crate) struct PlayerJoin {
    pub(crate) player_id: PlayerId,
    pub(crate) data: Value,
    pub(crate) entry: SeatEntry,
}

/// A player's seat and connection, and who waits for the outcome.
pub(crate) struct SeatEntry {
    pub(crate) seat_id: SeatId,
    pub(crate) token: SessionToken,
    pub(crate) connection: Connection,
    pub(crate) respond: Responder,
    pub(crate) reply: oneshot::Sender<Result<JoinedRoom, JoinError>>,
}

/// An answer of the registry, or the end of a connection.
pub(super) enum Done {
    /// The answer to an update of the room's record.
    Updated { update: RoomUpdate, answer: AdapterResult<()> },
    /// A snapshot that the backend has stored, or why it has not.
    Written(Reason, AdapterResult<Box<Unsaved>>),
    /// The answer to a player that reconnects.
    Returned(Box<Returned>),
    /// A player's connection is closed, or the player has left.
    Closed { player_id: PlayerId, connection: Connection },
    /// Whether every seat is free.
    Vacant(AdapterResult<Vacancy>),
    /// What the work of a hook gave.
    Worked(Result<Box<dyn Any + Send>, RoomError>),
    /// The outcome of one of the room's requests.
    Answered(Box<OpenRequest>, Asked),
}

/// The registry's answer to a player that reconnects.
pub(super) struct Returned {
    pub(super) entry: SeatEntry,
    /// Whether the room knew the player when the registry was asked.
    pub(super) was_here: bool,
    pub(super) answer: AdapterResult<SeatGrant>,
}

/// Whether a room's seats are free.
pub(super) enum Vacancy {
    /// All are, and none can be taken any more: the room is locked.
    Free,
    /// Some are not.
    Taken,
    /// Some are not, and the room is locked: they were taken just before that.
    TakenAndLocked,
}

/// How a room is to end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stop {
    /// For good.
    Dispose(String),
    /// Saved and given up, for another server to claim. A room without a state to save ends for good.
    Park,
    /// This server no longer owns it: nothing more is written.
    Abandon(String),
}
