//! Inputs of a room's task: commands and their mailbox, results of background work, and stop requests.

use std::{
    collections::BTreeSet,
    future::poll_fn,
    ops::Range,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::{
    sync::{
        mpsc::{Receiver, error::TryRecvError},
        oneshot,
    },
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::{
    adapter::AdapterResult,
    calls::{answer::Asked, request::OpenRequest, waker::log_dropped},
    host::migration::Forwarded,
    model::{Epoch, PlayerId, RoomUpdate, SeatGrant, SeatId, ServerEpoch, ServerId},
    room::{
        AdmissionError, Connection, ConnectionId, Environment, JoinError, JoinedRoom, MigrationError, PlayerMessage,
        Responder, RoomCore, RoomError, SessionToken, Way,
        actor::WorkOutput,
        saves::{Reason, Unsaved},
    },
};

/// Capacity of a room's mailbox. Senders wait while it is full.
pub(crate) const MAILBOX_CAPACITY: usize = 1_024;

/// One item of a room's mailbox.
pub(crate) enum RoomCommand {
    /// A player joins. The registry already lists its seat as joined.
    Join(Box<PlayerJoin>),
    /// A player joins who has a seat here. Fails if it has none.
    Return(Box<PlayerJoin>),
    /// A spectator joins.
    Watch(Box<PlayerJoin>),
    /// A player reconnects.
    Reconnect(Box<SeatEntry>),
    /// A connection ended.
    Disconnected { player_id: PlayerId, connection: ConnectionId },
    /// A player leaves. The room signals `done` after `on_leave` has run.
    Leave { player_id: PlayerId, leaver: Leaver, reason: String, done: oneshot::Sender<()> },
    /// A player's message. Boxed, because even an empty mailbox allocates 32 slots.
    Message { player_id: PlayerId, message: Box<PlayerMessage> },
    /// A message from elsewhere in the cluster.
    Remote { message_type: String, data: Value, player_id: Option<PlayerId> },
    /// An item forwarded by the room's former owner.
    Forwarded(Forwarded),
    /// Reply once all earlier commands are handled and their messages are sent.
    Settle { done: oneshot::Sender<()> },
    /// Save the state now.
    Save { purpose: Purpose, reply: oneshot::Sender<Result<u64, RoomError>> },
    /// Save the state, drop `saved`, and do nothing until `over` is cancelled.
    SaveAndPause { saved: oneshot::Sender<()>, over: CancellationToken },
    /// Move to another server.
    MoveOut(Box<MoveOrder>),
}

/// The origin of a leave request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leaver {
    /// The leave request is not tied to a connection.
    Anybody,
    /// The request came from the connection that held the seat. Ignored if another connection has taken the seat since.
    Seated(ConnectionId),
}

pub(crate) struct PlayerJoin {
    pub(crate) player_id: PlayerId,
    pub(crate) data: Value,
    pub(crate) entry: SeatEntry,
}

/// A player's seat and connection, and the reply channel for the join.
pub(crate) struct SeatEntry {
    pub(crate) seat_id: SeatId,
    pub(crate) token: SessionToken,
    pub(crate) connection: Connection,
    pub(crate) respond: Responder,
    pub(crate) reply: oneshot::Sender<Result<JoinedRoom, JoinError>>,
}

/// The result of a background future.
pub(crate) enum Done {
    /// The registry's reply to an update of the room's record.
    Updated { update: RoomUpdate, answer: AdapterResult<()> },
    /// The result of a snapshot write.
    Written(Reason, AdapterResult<Box<Unsaved>>),
    /// The registry's reply to the seat confirmation for a reconnect.
    Returned(Box<Returned>),
    /// An admission check has ended.
    Checked(Box<Checked>),
    /// The registry's list of a room's players, for a newcomer.
    SeatsChecked(Box<SeatCheck>),
    /// A player's connection is closed, or the player has left.
    Closed { player_id: PlayerId, connection: Connection },
    /// The result of checking whether every seat is free.
    Vacant(AdapterResult<Vacancy>),
    /// The output of a hook's background work.
    Worked(Box<WorkOutput>),
    /// The outcome of one of the room's requests.
    Answered(Box<OpenRequest>, Asked),
}

/// The registry's reply to the seat confirmation for a reconnect.
pub(crate) struct Returned {
    pub(crate) entry: SeatEntry,
    /// Whether the player was in the room when the seat confirmation was sent.
    pub(crate) was_here: bool,
    /// Whether the seat has got a new token. The answer then has the former one.
    pub(crate) replaces: bool,
    pub(crate) answer: AdapterResult<SeatGrant>,
}

pub(crate) struct Checked {
    pub(crate) join: PlayerJoin,
    pub(crate) way: Way,
    /// The room's epoch when the check began.
    pub(crate) epoch: Epoch,
    /// `None` if the connection closed first.
    pub(crate) outcome: Option<Result<Value, AdmissionError>>,
}

/// An admitted newcomer, and what the registry has said about the room's seats.
pub(crate) struct SeatCheck {
    pub(crate) join: PlayerJoin,
    pub(crate) way: Way,
    pub(crate) admission: Value,
    /// The room's epoch when the check began.
    pub(crate) epoch: Epoch,
    /// The players who have a seat; `None` if the registry has not answered.
    pub(crate) seated: Option<BTreeSet<PlayerId>>,
}

/// Whether a room's seats are free.
pub(crate) enum Vacancy {
    /// All seats are free, and the room is locked so that they stay free.
    Free,
    /// At least one seat is taken.
    Taken,
    /// A seat was taken just before the vacancy check locked the room.
    TakenAndLocked,
}

/// A request to stop a room's task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stop {
    /// End the room permanently.
    Dispose(String),
    /// Save the room and give up ownership, so that another server can claim the room. A room with no state to save is
    /// disposed of.
    Park,
    /// Stop without further writes, because this server no longer owns the room.
    Abandon(String),
}

/// A request to move a room to another server.
pub(crate) struct MoveOrder {
    /// The registration of this server, the source of the migration.
    pub(crate) server: ServerEpoch,
    pub(crate) target: ServerId,
    /// The migration's deadline, after which the room resumes on this server if possible.
    pub(crate) deadline: Instant,
    /// When to freeze the room even if background work is still running. Set when the migration is postponed.
    pub(crate) forced_at: Option<Instant>,
    pub(crate) progress: Arc<MoveProgress>,
    pub(crate) reply: oneshot::Sender<Result<Duration, MigrationError>>,
}

/// What a drain learns about a migration, besides its outcome.
#[derive(Debug, Default)]
pub(crate) struct MoveProgress {
    /// Cancelled when the migration has to wait for background work.
    pub(crate) awaits_work: CancellationToken,
    /// From the first to the last read that has shown the offer unclaimed. `None` once the target has claimed it.
    pub(crate) unclaimed: Mutex<Option<Range<Instant>>>,
    /// Cancelled when a read shows that the target is restoring the room. A quick restore may end unseen.
    pub(crate) restoring: CancellationToken,
}

/// Why a room waits for a save.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Plain,
    /// A move or a disposal, which loses nothing by a failure. The save fails if it would miss a call of a service.
    Handover,
    /// The write takes its turn among this server's last saves.
    Stop,
}

/// It can be closed from outside while a hook blocks the room's task.
pub(crate) struct Mailbox(Arc<Mutex<Receiver<RoomCommand>>>);

/// A reference that does not keep the mailbox open.
pub(crate) struct WeakMailbox(Weak<Mutex<Receiver<RoomCommand>>>);

impl Mailbox {
    pub(crate) fn new(receiver: Receiver<RoomCommand>) -> Self {
        Self(Arc::new(Mutex::new(receiver)))
    }

    pub(crate) fn downgrade(&self) -> WeakMailbox {
        WeakMailbox(Arc::downgrade(&self.0))
    }

    /// Waits for the next command. Cancel-safe.
    pub(crate) fn recv(&self) -> impl Future<Output = Option<RoomCommand>> {
        poll_fn(|context| self.0.lock().poll_recv(context))
    }

    pub(crate) fn try_recv(&self) -> Result<RoomCommand, TryRecvError> {
        self.0.lock().try_recv()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    pub(crate) fn close(&self) {
        self.0.lock().close();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.lock().is_closed()
    }

    /// Closes the mailbox of a room that has ended here, and hands unhandled messages back for resending.
    pub(crate) async fn return_messages(&self, env: &Environment, core: &RoomCore) {
        self.close();
        let mut late = Vec::new();
        // `recv` also waits for sends that are in progress.
        while let Some(command) = self.recv().await {
            match command {
                RoomCommand::Message { message, .. } => _ = message.give_back(),
                RoomCommand::Remote { message_type, data, player_id } => late.push((message_type, data, player_id)),
                _ => {}
            }
        }
        if core.returns_messages() && !late.is_empty() {
            env.calls.waker.send_again(&core.room_id, late);
        } else {
            log_dropped(&core.room_id, &late);
        }
    }
}

impl WeakMailbox {
    pub(crate) fn upgrade(&self) -> Option<Mailbox> {
        self.0.upgrade().map(Mailbox)
    }
}
