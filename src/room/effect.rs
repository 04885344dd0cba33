//! Effects: actions that a hook requests from its room's task.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{mpsc::UnboundedSender, oneshot};

use super::{HookWork, RoomError};
use crate::{
    adapter::RawSnapshot,
    calls::{answer::RemoteAnswer, request::OpenRequest},
    model::{PlayerId, RoomId, RoomUpdate},
};

/// Maximum number of reported problems kept for deduplication. A limit is needed because a [`Problem`] may contain a
/// message type chosen by a player.
const REPORTED_MAX: usize = 64;

/// A change that a hook has asked for; carried out once the hook has returned.
#[derive(Debug)]
pub(crate) enum Effect {
    /// Remove a player and send it the reason.
    Remove { player_id: PlayerId, reason: String },
    /// End the room permanently.
    Dispose { reason: String },
    /// Update the room's record.
    Update(RoomUpdate),
    /// Save the state, and hold all output until it is stored.
    Save,
    /// Run a future in the background.
    Work(HookWork),
    /// Send a message to another room, even if this room has ended.
    SendToRoom(MessageToRoom),
    /// Send a request to another room, even if this room has ended.
    Request(Box<OpenRequest>),
    /// Send the answer to a request from another room or from code outside any room.
    Answer(RemoteAnswer),
    /// Report a problem through `on_error` or the log.
    Report(Problem, RoomError),
    /// Save again, because the backend has lost the last snapshot.
    SaveAgain,
    /// Copy the state, because the server now has a standby.
    Copy,
    /// Reply with the current state. Unlike a command, this reaches a room that is paused for a save.
    Inspect(oneshot::Sender<Result<RawSnapshot, RoomError>>),
}

impl Effect {
    /// Selects the effects that count if a closure of `wait_for` runs after its room has ended. A room that is not
    /// removed has a successor: this state can no longer be saved, and must not speak for the room.
    pub(crate) fn after_end(mut effects: Vec<Self>, is_removed: bool) -> Vec<Self> {
        let needs_save = effects.iter().any(|effect| matches!(effect, Self::Save));
        effects.retain(|effect| is_removed || (matches!(effect, Self::Work(_)) && !needs_save));
        effects
    }
}

/// Deduplication key for error reports: each problem is reported once until it is resolved.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Problem {
    /// A message to players is invalid or too large. Holds the message type.
    Message(String),
    BinaryMessage,
    /// A message to another room is invalid or too large. Holds the message type.
    RemoteMessage(String),
    /// The send queue to another room is full.
    RemoteQueue,
    /// A message to another room was not sent, because the cluster is full or unavailable.
    RemoteOverload,
    /// This room's mailbox is full.
    Mailbox,
    /// This room has received requests from too many distinct non-player senders.
    RequestSenders,
    /// The buffer for a reconnecting player is full.
    ReturnQueue,
    /// Requests to a service are lost, or may be.
    LostWrite,
    /// A write names a service that this server lacks.
    MissingService,
    Metadata,
    Timer,
    View,
    Snapshot,
    NonFinite,
}

/// Sends effects to a room's task.
#[derive(Debug, Clone)]
pub(crate) struct Effects {
    sender: UnboundedSender<Effect>,
    sent: Arc<Sent>,
}

#[derive(Debug, Default)]
struct Sent {
    reported: Mutex<BTreeSet<Problem>>,
    removal_count: AtomicUsize,
    keeps_numbers: AtomicBool,
}

impl Effects {
    pub(crate) fn new(sender: UnboundedSender<Effect>) -> Self {
        Self { sender, sent: Arc::default() }
    }

    /// Sends an effect to the room's task. Does nothing if the room has ended.
    pub(crate) fn send(&self, effect: Effect) {
        if matches!(effect, Effect::Remove { .. } | Effect::Dispose { .. }) {
            self.sent.removal_count.fetch_add(1, Ordering::Relaxed);
        }
        let _ = self.sender.send(effect);
    }

    /// How often the removal of a player or of the room was requested.
    pub(crate) fn removal_count(&self) -> usize {
        self.sent.removal_count.load(Ordering::Relaxed)
    }

    /// Reports a problem, unless it was already reported and is still unresolved.
    pub(crate) fn report<E: Into<RoomError>>(&self, problem: Problem, error: impl FnOnce() -> E) {
        let mut reported = self.sent.reported.lock();
        let is_by_type = matches!(problem, Problem::Message(_) | Problem::RemoteMessage(_));
        if (!is_by_type || reported.len() < REPORTED_MAX) && reported.insert(problem.clone()) {
            self.send(Effect::Report(problem, error().into()));
        }
    }

    /// Sends players all integers as numbers, for a room whose numbers come from JavaScript or from its players.
    pub(crate) fn keep_numbers(&self) {
        self.sent.keeps_numbers.store(true, Ordering::Relaxed);
    }

    /// Whether players get integers from 2^53 on as strings.
    pub(crate) fn quotes_integers(&self) -> bool {
        !self.sent.keeps_numbers.load(Ordering::Relaxed)
    }

    pub(crate) fn resolve(&self, problem: &Problem) {
        self.sent.reported.lock().remove(problem);
    }
}

/// A fire-and-forget message to another room.
pub(crate) struct MessageToRoom {
    pub(crate) to: RoomId,
    pub(crate) send: BoxFuture<'static, ()>,
}

impl fmt::Debug for MessageToRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MessageToRoom").field("to", &self.to).finish_non_exhaustive()
    }
}
