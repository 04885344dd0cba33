//! A handle to a room on this server.

use std::sync::Arc;

use serde_json::Value;
use tokio::sync::{mpsc, oneshot, watch};

use super::{
    ConnectionId, Player, RoomError,
    actor::{Leaver, MAILBOX_CAPACITY, RoomCommand, Stop},
    core::{Ended, RoomCore},
    effect::{Effect, Problem},
    migration::Forwarded,
    player_message::PlayerMessage,
};
use crate::{
    model::{Epoch, Metadata, PlayerId, RoomId, RoomType},
    util::{log_limit::log_limited, task::spawn},
};

/// A handle to a room that runs on this server. Cheap to clone. It can outlive the room;
/// [`save`](Self::save) then returns [`RoomError::Ended`].
#[derive(Debug, Clone)]
pub struct RoomHandle {
    core: Arc<RoomCore>,
    mailbox: mpsc::Sender<RoomCommand>,
    stop: Arc<watch::Sender<Option<Stop>>>,
}

impl RoomHandle {
    pub(crate) fn new(
        core: Arc<RoomCore>,
        mailbox: mpsc::Sender<RoomCommand>,
        stop: Arc<watch::Sender<Option<Stop>>>,
    ) -> Self {
        Self { core, mailbox, stop }
    }

    /// Its id.
    pub fn id(&self) -> &RoomId {
        &self.core.room_id
    }

    /// Its type.
    pub fn room_type(&self) -> &RoomType {
        &self.core.room_type
    }

    /// The epoch under which this server owns it.
    pub fn epoch(&self) -> Epoch {
        self.core.epoch()
    }

    /// Its players, including those that are disconnected and may still reconnect.
    pub fn players(&self) -> Vec<Player> {
        self.core.players()
    }

    /// One player.
    pub fn player(&self, player_id: &PlayerId) -> Option<Player> {
        self.core.player(player_id)
    }

    /// How many players it has.
    pub fn player_count(&self) -> usize {
        self.core.player_count()
    }

    /// How many seats it has.
    pub fn max_players(&self) -> u32 {
        self.core.max_players()
    }

    /// Whether it takes no new players.
    pub fn is_locked(&self) -> bool {
        self.core.is_locked()
    }

    /// Sets whether it takes new players.
    pub fn set_locked(&self, locked: bool) {
        self.core.lock(locked);
    }

    /// Removes a player or one who watches, who is told the reason. Does nothing if it is not here.
    pub fn kick(&self, player_id: &PlayerId, reason: &str) {
        self.core.ask(Effect::Remove { player_id: player_id.clone(), reason: reason.to_owned() });
    }

    /// Its attributes.
    pub fn metadata(&self) -> Metadata {
        self.core.metadata()
    }

    /// Whether it has ended on this server.
    pub fn has_ended(&self) -> bool {
        self.core.gone.is_cancelled()
    }

    /// Returns once it has ended on this server.
    pub async fn wait_until_ended(&self) {
        self.core.gone.cancelled().await;
    }

    /// Returns once it has started; the error says how it ended before that.
    pub(crate) async fn begun(&self) -> Result<(), Ended> {
        tokio::select! {
            biased;
            () = self.core.begun.cancelled() => Ok(()),
            () = self.core.gone.cancelled() => {
                Err(self.core.ended.get().cloned().unwrap_or_else(|| Ended::Lost("its task was ended".to_owned())))
            }
        }
    }

    /// Saves its current state; returns the snapshot's version once the backend has stored it.
    ///
    /// # Errors
    /// [`RoomError::NothingToSave`], [`RoomError::Save`], [`RoomError::Ended`].
    pub async fn save(&self) -> Result<u64, RoomError> {
        let (reply, answer) = oneshot::channel();
        self.command(RoomCommand::Save { reply }).await?;
        answer.await.unwrap_or(Err(RoomError::Ended))
    }

    /// Ends it for good: its players are told, its snapshot is deleted.
    pub fn dispose(&self, reason: &str) {
        self.stop(Stop::Dispose(reason.to_owned()));
    }

    pub(crate) fn core(&self) -> &RoomCore {
        &self.core
    }

    pub(crate) fn core_arc(&self) -> &Arc<RoomCore> {
        &self.core
    }

    /// Puts a command into the mailbox; waits while that is full.
    pub(crate) async fn command(&self, command: RoomCommand) -> Result<(), RoomError> {
        self.mailbox.send(command).await.map_err(|_| RoomError::Ended)
    }

    /// Takes a player out of it; returns once `on_leave` has run, or the room has ended here.
    pub(crate) async fn take_out(&self, player_id: &PlayerId, leaver: Leaver, reason: &str) {
        let (done, left) = oneshot::channel();
        let (player_id, reason) = (player_id.clone(), reason.to_owned());
        match self.command(RoomCommand::Leave { player_id, leaver, reason, done }).await {
            // No reply means that the room has ended, so the player is no longer in it.
            Ok(()) => _ = left.await,
            // It is just ending, and still has its players.
            Err(_) => self.wait_until_ended().await,
        }
    }

    /// Puts a player's message into the mailbox; waits while that is full. Returns the message if the room takes none any
    /// more.
    pub(crate) async fn say(&self, player_id: PlayerId, message: PlayerMessage) -> Option<PlayerMessage> {
        match self.mailbox.send(RoomCommand::Message { player_id, message: Box::new(message) }).await {
            Err(mpsc::error::SendError(RoomCommand::Message { message, .. })) => Some(*message),
            _ => None,
        }
    }

    /// Puts a player's message into the mailbox; returns it if that is full, or the room takes none any more.
    pub(crate) fn try_say(&self, player_id: PlayerId, message: PlayerMessage) -> Option<PlayerMessage> {
        match self.mailbox.try_send(RoomCommand::Message { player_id, message: Box::new(message) }) {
            Err(
                mpsc::error::TrySendError::Full(RoomCommand::Message { message, .. })
                | mpsc::error::TrySendError::Closed(RoomCommand::Message { message, .. }),
            ) => Some(*message),
            _ => None,
        }
    }

    /// Returns once all is done that the room has begun, and the messages are sent; or the room has ended here.
    pub(crate) async fn settled(&self) {
        let (done, settled) = oneshot::channel();
        if self.command(RoomCommand::Settle { done }).await.is_err() || settled.await.is_err() {
            self.wait_until_ended().await;
        }
    }

    /// Asks it to end. The first request counts; only [`Stop::Abandon`] replaces an earlier one.
    pub(crate) fn stop(&self, stop: Stop) {
        self.stop.send_if_modified(|present| {
            let counts = present.is_none() || matches!(stop, Stop::Abandon(_));
            if counts {
                *present = Some(stop);
            }
            counts
        });
    }

    /// Passes on a message from elsewhere in the cluster; drops it if the mailbox is full. `false` if it is to be sent again.
    pub(crate) fn remote_message(&self, message_type: &str, data: &Value, player_id: Option<&PlayerId>) -> bool {
        let command = RoomCommand::Remote {
            message_type: message_type.to_owned(),
            data: data.clone(),
            player_id: player_id.cloned(),
        };
        if let Err(error) = self.mailbox.try_send(command) {
            if self.core.returns_messages() {
                return false;
            }
            if matches!(error, mpsc::error::TrySendError::Full(_)) {
                self.core.effects.report(Problem::Mailbox, || {
                    format!("messages from other rooms are dropped: {MAILBOX_CAPACITY} messages wait for this room")
                });
            }
            log_limited!(warn, room = %self.id(), message_type, "a remote message was dropped: the room is too busy");
        }
        true
    }

    /// Passes on a message that reached its former server too late. Drops it if the mailbox is full: it was never
    /// acknowledged.
    pub(crate) fn forwarded(&self, item: &Value) {
        let item = serde_json::from_value::<Forwarded>(item.clone());
        let sent = item.is_ok_and(|item| self.mailbox.try_send(RoomCommand::Forwarded(item)).is_ok());
        if !sent {
            log_limited!(warn, room = %self.id(), "a forwarded message was dropped");
        }
    }

    /// Tells the room that a connection has ended.
    pub(crate) fn disconnected(&self, player_id: &PlayerId, connection: ConnectionId) {
        let command = RoomCommand::Disconnected { player_id: player_id.clone(), connection };
        if let Err(mpsc::error::TrySendError::Full(command)) = self.mailbox.try_send(command) {
            let mailbox = self.mailbox.clone();
            // It must not be lost: the player would never leave.
            spawn(async move { drop(mailbox.send(command).await) });
        }
    }
}
