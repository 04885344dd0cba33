//! The seat of a connection's player, and what becomes of its last messages when the room moves.

use std::{future::pending, sync::Arc, time::Duration};

use metrics::{Gauge, gauge};
use tokio::time::timeout;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::{
    protocol::RoomMessage,
    relay::RelayHost,
    room::{DistributedRoomManager, Forwarded, JoinedRoom, PlayerMessage, SeatEnd, Session},
    util::task::spawn,
};

/// How long a seat that is no longer used waits for its room to handle the last messages, or to move.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// A player's seat, and what its gateway needs to take it up again elsewhere.
pub(in crate::gateway) struct Seat {
    pub(in crate::gateway) joined: JoinedRoom,
    /// `None` if the room has gone on elsewhere and the player does not come back to it: its messages are forwarded.
    pub(in crate::gateway) session: Option<Arc<dyn Session>>,
    /// The room's server, if the player is relayed.
    pub(in crate::gateway) host: Option<RelayHost>,
    /// Counts a player of a room here whom the gateway brings back if that leaves this server, until it is back.
    _bound: Option<TaskTrackerToken>,
    /// Whether a message was lost because the room was on its way to another server.
    pub(in crate::gateway) has_dropped: bool,
    counted: Option<Counted>,
}

impl Seat {
    pub(in crate::gateway) fn new(
        joined: JoinedRoom,
        session: Arc<dyn Session>,
        host: Option<RelayHost>,
        bound: Option<TaskTrackerToken>,
    ) -> Self {
        let gauge = gauge!("roomraft_gateway_players", "way" => if host.is_some() { "relayed" } else { "direct" });
        gauge.increment(1);
        Self { joined, session: Some(session), host, _bound: bound, has_dropped: false, counted: Some(Counted(gauge)) }
    }

    /// Whether this server's manager does not know the player by it: it is relayed, or only watches.
    pub(super) fn is_its_own(&self) -> bool {
        self.host.is_some() || self.joined.is_watching()
    }

    /// Sends a message to the room; `false` if the player is out of it.
    pub(in crate::gateway) async fn send(&mut self, message: PlayerMessage, manager: &DistributedRoomManager) -> bool {
        let Some(session) = &self.session else {
            let (player_id, RoomMessage { message_type, data }) = (self.joined.player_id.clone(), message.content);
            self.forward(Forwarded::Message { player_id, message_type, data }, manager).await;
            return true;
        };
        let sent = session.send(message).await;
        // Only a move counts: a player who left or was removed expects no delivery.
        self.has_dropped |= sent == Err(SeatEnd::RoomMoved);
        sent.is_ok()
    }

    /// Sends the messages that the room's former owner has not handled.
    pub(super) async fn resend(&mut self, unhandled: Vec<PlayerMessage>, manager: &DistributedRoomManager) {
        for message in unhandled {
            self.send(PlayerMessage::new(message.content, message.memory), manager).await;
        }
    }

    async fn forward(&mut self, item: Forwarded, manager: &DistributedRoomManager) {
        // After a failure the rest is not tried: while nobody has the room, each would take seconds.
        self.has_dropped = self.has_dropped || !manager.forward(&self.joined.room_id, item).await;
    }

    /// Gives it up, if no other connection has it by now. If the room moves before it comes to that, its next owner is told,
    /// after what the player has said.
    pub(in crate::gateway) async fn leave(mut self, reason: &str, manager: &DistributedRoomManager) {
        if let Some(session) = &self.session
            && session.leave(reason).await != SeatEnd::RoomMoved
        {
            return;
        }
        if !self.joined.is_watching() {
            let unhandled = self.end_session();
            self.resend(unhandled, manager).await;
            let player_id = self.joined.player_id.clone();
            self.forward(Forwarded::Leave { player_id, reason: reason.to_owned() }, manager).await;
        }
    }

    /// Drops the seat of a closed connection. If its room is moving, the last messages follow it in the background.
    pub(super) fn hang_up(mut self, manager: &DistributedRoomManager) {
        if !self.joined.is_watching() && self.session.as_ref().is_some_and(|session| session.has_unhandled()) {
            let manager = manager.clone();
            spawn(async move {
                let unhandled = self.drain().await;
                self.resend(unhandled, &manager).await;
            });
        }
    }

    /// Waits until the room has handled the player's messages. If it moves before that, returns the others.
    pub(super) async fn drain(&mut self) -> Vec<PlayerMessage> {
        let Some(session) = &self.session else { return Vec::new() };
        let has_moved = timeout(DRAIN_TIMEOUT, session.drained()).await == Ok(Some(SeatEnd::RoomMoved));
        if has_moved { self.end_session() } else { Vec::new() }
    }

    /// Returns the messages that the room's next owner must get first. From now on messages are forwarded.
    pub(super) fn end_session(&mut self) -> Vec<PlayerMessage> {
        (self.has_dropped, self.counted) = (false, None);
        self.session.take().map(|session| session.take_unhandled()).unwrap_or_default()
    }

    /// Sets whether the player's connection is entering the same room again.
    pub(super) fn set_reentering(&self, is_reentering: bool) {
        if let Some(session) = &self.session {
            session.set_reentering(is_reentering);
        }
    }

    /// See [`Session::ended`].
    pub(in crate::gateway) async fn ended(&self) -> SeatEnd {
        match &self.session {
            Some(session) => session.ended().await,
            None => pending().await,
        }
    }
}

/// Counts a player in the metric while it exists.
struct Counted(Gauge);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}
