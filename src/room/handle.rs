//! A handle to a room on this server.

use std::sync::{Arc, atomic::Ordering};

use serde_json::Value;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::{
    Player, RoomError,
    actor::{Leaver, MAILBOX_CAPACITY, Purpose, RoomCommand, Stop},
    core::{Ended, RoomCore},
    effect::{Effect, Problem},
    player_message::PlayerMessage,
};
use crate::{
    host::migration::Forwarded,
    model::{Epoch, Metadata, PlayerId, RoomId, RoomType},
    room::ConnectionId,
    util::{log_limit::log_limited, task::spawn},
};

/// A handle to a room that runs on this server. Cheap to clone. It can outlive the room;
/// [`save`](Self::save) then returns [`RoomError::Ended`]. A kick, a lock or a disposal does not follow a room that
/// is just moving, falling asleep or being parked.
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

    /// The room's id.
    pub fn id(&self) -> &RoomId {
        &self.core.room_id
    }

    /// The room's type.
    pub fn room_type(&self) -> &RoomType {
        &self.core.room_type
    }

    /// The epoch under which this server owns the room.
    pub fn epoch(&self) -> Epoch {
        self.core.epoch()
    }

    /// The room's players, including those that are disconnected and may still reconnect.
    pub fn players(&self) -> Vec<Player> {
        self.core.players()
    }

    /// Returns the player with this id, if it is in the room.
    pub fn player(&self, player_id: &PlayerId) -> Option<Player> {
        self.core.player(player_id)
    }

    /// The number of players in the room.
    pub fn player_count(&self) -> usize {
        self.core.player_count()
    }

    /// The number of seats in the room.
    pub fn max_players(&self) -> u32 {
        self.core.max_players()
    }

    /// Whether the room is closed to new players.
    pub fn is_locked(&self) -> bool {
        self.core.is_locked()
    }

    /// Locks or unlocks the room. A locked room accepts no new players.
    pub fn set_locked(&self, locked: bool) {
        self.core.lock(locked);
    }

    /// Removes a player or spectator and sends it the reason. Does nothing if the id is not in the room.
    pub fn kick(&self, player_id: &PlayerId, reason: &str) {
        self.core.ask(Effect::Remove { player_id: player_id.clone(), reason: reason.to_owned() });
    }

    /// The room's metadata.
    pub fn metadata(&self) -> Metadata {
        self.core.metadata()
    }

    /// Whether the room has ended on this server.
    pub fn has_ended(&self) -> bool {
        self.core.gone.is_cancelled()
    }

    /// Returns once the room has ended on this server.
    pub async fn wait_until_ended(&self) {
        self.core.gone.cancelled().await;
    }

    /// Waits until the room has started. Returns an error if the room ends first.
    pub(crate) async fn begun(&self) -> Result<(), Ended> {
        self.core.awaited.notify_one();
        tokio::select! {
            biased;
            () = self.core.begun.cancelled() => Ok(()),
            () = self.core.gone.cancelled() => {
                Err(self.core.ended.get().cloned().unwrap_or_else(|| Ended::Lost("its task was ended".to_owned())))
            }
        }
    }

    /// Saves the room's current state; returns the snapshot's version once the backend has stored it.
    ///
    /// # Errors
    /// [`RoomError::NothingToSave`], [`RoomError::Save`], [`RoomError::Ended`].
    pub async fn save(&self) -> Result<u64, RoomError> {
        self.save_for(Purpose::Plain).await
    }

    pub(crate) async fn save_for(&self, purpose: Purpose) -> Result<u64, RoomError> {
        let (reply, answer) = oneshot::channel();
        self.command(RoomCommand::Save { purpose, reply }).await?;
        self.reply(answer).await.unwrap_or(Err(RoomError::Ended))
    }

    /// Returns once the room is saved, cannot be saved, or has ended. It then pauses until `over` is cancelled.
    pub(crate) async fn save_and_pause(&self, over: CancellationToken) {
        let (saved, done) = oneshot::channel();
        match self.command(RoomCommand::SaveAndPause { saved, over }).await {
            Ok(()) => _ = self.reply(done).await,
            // The room is ending, and may not have written its final state yet.
            Err(_) => self.wait_until_ended().await,
        }
    }

    /// Whether the room runs, and may have changed since its last save for a stop.
    pub(crate) fn is_unsaved(&self) -> bool {
        self.core.has_started() && !self.has_ended() && !self.core.saved_for_stop.is_set()
    }

    /// Returns the snapshot that a save would write now, whatever its size.
    pub(crate) async fn inspect(&self) -> Result<crate::adapter::RawSnapshot, RoomError> {
        // A room that is starting applies effects too, but may still fail or move on.
        self.begun().await.map_err(|_| RoomError::Ended)?;
        let (reply, answer) = oneshot::channel();
        self.core().ask(Effect::Inspect(reply));
        self.reply(answer).await.unwrap_or(Err(RoomError::Ended))
    }

    /// Ends the room permanently, notifies its players and deletes its snapshot. A restore finishes first.
    pub fn dispose(&self, reason: &str) {
        self.core.awaited.notify_one();
        self.stop(Stop::Dispose(reason.to_owned()));
    }

    pub(crate) fn core(&self) -> &RoomCore {
        &self.core
    }

    pub(crate) fn core_arc(&self) -> &Arc<RoomCore> {
        &self.core
    }

    /// Sends a command to the room; waits while the mailbox is full.
    pub(crate) async fn command(&self, command: RoomCommand) -> Result<(), RoomError> {
        self.core.awaited.notify_one();
        self.mailbox.send(command).await.map_err(|_| RoomError::Ended)
    }

    /// Waits for the reply to a command; `None` if the room ends without one. A blocked task never drops the sender.
    pub(crate) async fn reply<T>(&self, mut answer: oneshot::Receiver<T>) -> Option<T> {
        tokio::select! {
            biased;
            answer = &mut answer => answer.ok(),
            () = self.wait_until_ended() => answer.try_recv().ok(),
        }
    }

    pub(crate) fn requested_stop(&self) -> Option<Stop> {
        self.stop.borrow().clone()
    }

    /// Schedules a poll of the room's task, which always waits for a stop request.
    pub(crate) fn wake_task(&self) {
        self.stop.send_modify(|_| {});
    }

    /// Removes a player; returns once `on_leave` has run or the room has ended here, and that hook's work is done.
    pub(crate) async fn remove_player_and_wait(&self, player_id: &PlayerId, leaver: Leaver, reason: &str) {
        let player = self.player(player_id);
        let (done, left) = oneshot::channel();
        let player_id = player_id.clone();
        let reason = reason.to_owned();
        match self.command(RoomCommand::Leave { player_id, leaver, reason, done }).await {
            // No reply means that the room has ended, so the player is no longer in it.
            Ok(()) => _ = self.reply(left).await,
            // The room is shutting down, but has not removed its players yet.
            Err(_) => self.wait_until_ended().await,
        }
        if let Some(player) = player {
            player.leave_work_done().await;
        }
    }

    /// Sends a player's message; waits while the mailbox is full. Returns the message if the mailbox is closed.
    pub(crate) async fn send_message(&self, player_id: PlayerId, message: PlayerMessage) -> Option<PlayerMessage> {
        match self.mailbox.send(RoomCommand::Message { player_id, message: Box::new(message) }).await {
            Err(mpsc::error::SendError(RoomCommand::Message { message, .. })) => Some(*message),
            _ => None,
        }
    }

    /// Sends a player's message without waiting. Returns the message if the mailbox is full or closed.
    pub(crate) fn try_send_message(&self, player_id: PlayerId, message: PlayerMessage) -> Option<PlayerMessage> {
        match self.mailbox.try_send(RoomCommand::Message { player_id, message: Box::new(message) }) {
            Err(
                mpsc::error::TrySendError::Full(RoomCommand::Message { message, .. })
                | mpsc::error::TrySendError::Closed(RoomCommand::Message { message, .. }),
            ) => Some(*message),
            _ => None,
        }
    }

    /// Waits until the room has handled all earlier commands and sent their messages, or has ended here.
    pub(crate) async fn settled(&self) {
        let (done, settled) = oneshot::channel();
        if self.command(RoomCommand::Settle { done }).await.is_err() || self.reply(settled).await.is_none() {
            self.wait_until_ended().await;
        }
    }

    /// Asks the room to stop. The first request wins; only [`Stop::Abandon`] replaces an earlier one.
    pub(crate) fn stop(&self, stop: Stop) {
        self.stop.send_if_modified(|present| {
            let counts = present.is_none() || matches!(stop, Stop::Abandon(_));
            if counts {
                *present = Some(stop);
            }
            counts
        });
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stop.borrow().is_some()
    }

    /// Whether the room runs, and has begun nothing that gives it up.
    pub(crate) fn is_staying(&self) -> bool {
        let is_leaving = self.core.is_moving() || self.core.is_closing.load(Ordering::Acquire);
        self.core.has_started() && !is_leaving && self.core.ended.get().is_none() && !self.is_stopping()
    }

    /// How many commands wait in the mailbox.
    pub(crate) fn backlog(&self) -> usize {
        self.mailbox.max_capacity() - self.mailbox.capacity()
    }

    /// Delivers a message from elsewhere in the cluster; drops it if the mailbox is full. Returns `false` if the caller
    /// must resend it.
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

    /// Delivers a message forwarded by the room's former owner. If the mailbox is full, drops the message, which was
    /// never acknowledged.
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
            // Wait for mailbox space: if this command were dropped, the player would never leave.
            spawn(async move { drop(mailbox.send(command).await) });
        }
    }
}
