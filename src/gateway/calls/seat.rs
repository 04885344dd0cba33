//! A connection's seat. Redelivers the player's unhandled messages when the room moves.

use std::{future::pending, sync::Arc, time::Duration};

use metrics::{Gauge, gauge};
use tokio::time::timeout;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::{
    connection::arrival::Arrival,
    host::migration::Forwarded,
    manager::{
        DistributedRoomManager,
        entry::session::{SeatEnd, Session},
    },
    relay::RelayHost,
    room::{JoinedRoom, PlayerMessage},
    util::task::spawn,
};

/// After a player leaves or disconnects, how long to wait for the room to handle the player's pending messages.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// A player's seat, with the data needed to resume it on another server.
pub(in crate::gateway) struct Seat {
    pub(in crate::gateway) joined: JoinedRoom,
    /// The player's session with the room. `None` if the room has moved and the player is not reconnecting, in which
    /// case messages are forwarded to the new owner.
    pub(in crate::gateway) session: Option<Arc<dyn Session>>,
    /// The room's server, if the player is relayed.
    pub(in crate::gateway) host: Option<RelayHost>,
    pub(super) arrival: Arrival,
    /// While this token exists, a draining server waits for the gateway to reconnect the player to the room's new
    /// owner.
    _bound: Option<TaskTrackerToken>,
    /// Whether a message was lost while the room was moving.
    pub(in crate::gateway) has_dropped: bool,
    counted: Option<Counted>,
}

impl Seat {
    pub(in crate::gateway) fn new(
        joined: JoinedRoom,
        session: Arc<dyn Session>,
        host: Option<RelayHost>,
        arrival: Arrival,
        bound: Option<TaskTrackerToken>,
    ) -> Self {
        let gauge = gauge!("roomraft_gateway_players", "way" => if host.is_some() { "relayed" } else { "direct" });
        gauge.increment(1);
        Self {
            joined,
            session: Some(session),
            host,
            arrival,
            _bound: bound,
            has_dropped: false,
            counted: Some(Counted(gauge)),
        }
    }

    /// Whether the player is relayed or spectating, in which case the local manager does not track this seat.
    pub(super) fn is_relayed_or_spectating(&self) -> bool {
        self.host.is_some() || self.joined.is_watching()
    }

    /// Sends a message to the room. Returns `false` if the session has ended.
    pub(in crate::gateway) async fn send(&mut self, message: PlayerMessage, manager: &DistributedRoomManager) -> bool {
        let Some(session) = &self.session else {
            // Nobody has told this gateway whether the next owner would know a repetition.
            if !message.may_be_handled {
                self.forward(message.forwarded(self.joined.player_id.clone()), manager).await;
            }
            return true;
        };
        let sent = session.send(message).await;
        // A message counts as dropped only if the room moved. A player who left or was removed expects no delivery.
        self.has_dropped |= sent == Err(SeatEnd::RoomMoved);
        sent.is_ok()
    }

    /// Sends the messages that the room's former owner has not handled.
    pub(super) async fn resend(&mut self, unhandled: Vec<PlayerMessage>, manager: &DistributedRoomManager) {
        for message in unhandled {
            self.send(message.again(), manager).await;
        }
    }

    async fn forward(&mut self, item: Forwarded, manager: &DistributedRoomManager) {
        // Once forwarding has failed, skip the remaining messages. While the room has no owner, each attempt would
        // block for seconds.
        self.has_dropped = self.has_dropped || !manager.forward(&self.joined.room_id, item).await;
    }

    /// Releases the seat, unless another connection has taken it over. If the room moves meanwhile, the new owner
    /// receives the unhandled messages, followed by the request to leave.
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

    /// Drops the seat of a closed connection. If its room is moving, pending messages are forwarded in the background.
    pub(super) fn hang_up(mut self, manager: &DistributedRoomManager) {
        if !self.joined.is_watching() && self.session.as_ref().is_some_and(|session| session.has_unhandled()) {
            let manager = manager.clone();
            spawn(async move {
                let unhandled = self.drain().await;
                self.resend(unhandled, &manager).await;
            });
        }
    }

    /// Waits until the room has handled the player's messages. If the room moves first, returns the unhandled ones.
    pub(super) async fn drain(&mut self) -> Vec<PlayerMessage> {
        let Some(session) = &self.session else { return Vec::new() };
        let has_moved = timeout(DRAIN_TIMEOUT, session.drained()).await == Ok(Some(SeatEnd::RoomMoved));
        if has_moved { self.end_session() } else { Vec::new() }
    }

    /// Ends the session and returns its unhandled messages. The caller must resend these before any new message. New
    /// messages are forwarded to the room's owner.
    pub(super) fn end_session(&mut self) -> Vec<PlayerMessage> {
        self.has_dropped = false;
        self.counted = None;
        self.session.take().map_or_default(|session| session.take_unhandled())
    }

    /// Sets whether the player's connection is entering the same room again.
    pub(super) fn set_reentering(&self, is_reentering: bool) {
        if let Some(session) = &self.session {
            session.set_reentering(is_reentering);
        }
    }

    /// Waits until the session ends: see [`Session::ended`].
    pub(in crate::gateway) async fn ended(&self) -> SeatEnd {
        match &self.session {
            Some(session) => session.ended().await,
            None => pending().await,
        }
    }
}

/// Decrements the player gauge when dropped.
struct Counted(Gauge);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}
