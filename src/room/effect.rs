//! What a hook asks of its room's task.

use std::{any::Any, collections::BTreeSet, fmt, sync::Arc};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;

use super::{
    RoomError,
    requests::{OpenRequest, RemoteAnswer},
};
use crate::model::{PlayerId, RoomId, RoomUpdate};

/// The most problems that a room remembers: players may choose the types of messages.
const REPORTED_MAX: usize = 64;

/// A change that a hook has asked for; carried out once the hook has returned.
#[derive(Debug)]
pub(crate) enum Effect {
    /// A player is removed from the room, and told so.
    Remove { player_id: PlayerId, reason: String },
    /// This server no longer owns the room.
    Lost { reason: String },
    /// The room ends for good.
    Dispose { reason: String },
    /// The room's record changes.
    Update(RoomUpdate),
    /// The state is saved, and nothing leaves the room before that is done.
    Save,
    /// Something is done beside the room.
    Work(HookWork),
    /// A message goes to another room, even if this one has ended.
    SendToRoom(MessageToRoom),
    /// A request goes to another room, even if this one has ended.
    Request(Box<OpenRequest>),
    /// An answer goes to another room or a program.
    Answer(RemoteAnswer),
    /// The room's author is told of a problem.
    Report(Problem, RoomError),
    /// The backend has lost the last snapshot.
    SaveAgain,
}

/// What is reported once, however often it happens.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Problem {
    /// With messages of this type to players.
    Message(String),
    BinaryMessage,
    /// With messages of this type to other rooms.
    RemoteMessage(String),
    /// Too many messages wait for another room.
    RemoteQueue,
    /// Too many messages wait for this room.
    Mailbox,
    /// Too many rooms and programs have made requests.
    RequestSenders,
    /// Too many messages wait for a player's return.
    ReturnQueue,
    Metadata,
    Timer,
    View,
    Snapshot,
    NonFinite,
    /// Only logged: clients other than browsers read such integers exactly.
    UnsafeInteger,
}

/// Sends effects to a room's task.
#[derive(Debug, Clone)]
pub(crate) struct Effects {
    sender: UnboundedSender<Effect>,
    reported: Arc<Mutex<BTreeSet<Problem>>>,
}

impl Effects {
    pub(crate) fn new(sender: UnboundedSender<Effect>) -> Self {
        Self { sender, reported: Arc::default() }
    }

    /// Does nothing if the room has ended.
    pub(crate) fn send(&self, effect: Effect) {
        let _ = self.sender.send(effect);
    }

    /// Reports a problem, unless it has been reported and not resolved since.
    pub(crate) fn report<E: Into<RoomError>>(&self, problem: Problem, error: impl FnOnce() -> E) {
        let mut reported = self.reported.lock();
        let is_by_type = matches!(problem, Problem::Message(_) | Problem::RemoteMessage(_));
        if (!is_by_type || reported.len() < REPORTED_MAX) && reported.insert(problem.clone()) {
            self.send(Effect::Report(problem, error().into()));
        }
    }

    pub(crate) fn report_unsafe_integer(&self, location: impl FnOnce() -> String) {
        self.report(Problem::UnsafeInteger, || {
            format!("{} has an integer of 2^53 or more, which browsers round: wrap it in `game::Exact`", location())
        });
    }

    pub(crate) fn resolve(&self, problem: &Problem) {
        self.reported.lock().remove(problem);
    }
}

/// Work that a hook hands over. The room's `on_work_done` gets the outcome.
pub(crate) struct HookWork(pub(crate) BoxFuture<'static, Box<dyn Any + Send>>);

impl fmt::Debug for HookWork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HookWork")
    }
}

/// A message to another room, whose outcome the sender does not need.
pub(crate) struct MessageToRoom {
    pub(crate) to: RoomId,
    pub(crate) send: BoxFuture<'static, ()>,
}

impl fmt::Debug for MessageToRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MessageToRoom").field("to", &self.to).finish_non_exhaustive()
    }
}
