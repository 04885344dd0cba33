//! A player's session in a room. The gateway holds the sessions of local players, and the relay host holds the sessions
//! of relayed players. See [`Unhandled`] for which messages are resent after a migration.

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::{
    adapter::DistributedAdapter,
    calls::{
        reserved::FORWARDED,
        waker::{IfMissing, send_internal},
    },
    host::migration::Forwarded,
    model::RoomId,
    protocol::message::{ERROR, REQUEST},
    room::{
        Connection, ConnectionId, Ended, Environment, JoinedRoom, Player, PlayerMessage, RoomHandle, actor::Leaver,
        player_message::Unhandled, requests::reject,
    },
};

/// How a session has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SeatEnd {
    /// The player is out of the room.
    Left,
    /// Another connection took the seat. Only relayed sessions end this way.
    Replaced,
    /// The room has moved, or waits for another server. The player's seat is kept for a while.
    RoomMoved,
    /// The room's server cannot be reached any more.
    Lost,
}

/// A player's session in a local or remote room.
#[async_trait]
pub(crate) trait Session: Send + Sync {
    /// Sends a message without waiting; returns the message if that is not possible.
    fn try_send(&self, message: PlayerMessage) -> Option<PlayerMessage>;

    /// Sends a message to the room; waits while its mailbox is full. The error says why the message may be lost.
    async fn send(&self, message: PlayerMessage) -> Result<(), SeatEnd>;

    /// Releases the seat unless another connection has taken it. Returns once the seat is free or the room has moved.
    async fn leave(&self, reason: &str) -> SeatEnd;

    /// Waits until the session has ended and the room has sent all its messages. Never returns if the room redirects
    /// the player itself. Cancel-safe.
    async fn ended(&self) -> SeatEnd;

    /// Whether there are messages that may have to be sent again.
    fn has_unhandled(&self) -> bool;

    /// Waits until the room has handled all messages. Returns `Some` if the session ends first.
    async fn drained(&self) -> Option<SeatEnd> {
        if self.has_unhandled() { Some(self.ended().await) } else { None }
    }

    /// Takes the unhandled messages, which must be sent first to the room's next owner. Call after the session has
    /// [ended](Self::ended).
    fn take_unhandled(&self) -> Vec<PlayerMessage>;

    /// Sets whether the player's connection is entering the same room again.
    fn set_reentering(&self, _is_reentering: bool) {}
}

/// A player's session in a local room. The session belongs to the room task that admitted the player. If the room
/// restarts on this server, the session does not carry over to the new task.
pub(crate) struct LocalSession {
    /// The session's room and player; `None` if the room ended here or removed the player right after the join.
    place: Option<Place>,
    /// Messages to resend after a migration; `None` if the player is redirected instead of reconnected by its gateway.
    unhandled: Option<Arc<Unhandled>>,
}

struct Place {
    env: Arc<Environment>,
    room: RoomHandle,
    player: Player,
    connection: ConnectionId,
    unseated: CancellationToken,
}

impl LocalSession {
    /// Starts the session of a player who was just admitted. `running` is the joined room, if it still runs here.
    pub(crate) fn enter(
        env: &Arc<Environment>,
        running: Option<RoomHandle>,
        joined: &JoinedRoom,
        connection: &Connection,
    ) -> Self {
        let unhandled = connection.gateway_reconnects().then(|| Unhandled::new(connection.clone()));
        Self { place: Place::find(env, running, joined, connection.id()), unhandled }
    }
}

#[async_trait]
impl Session for LocalSession {
    fn try_send(&self, message: PlayerMessage) -> Option<PlayerMessage> {
        let Some(place) = self.place.as_ref().filter(|place| !place.unseated.is_cancelled()) else {
            return Some(message);
        };
        let message = place.accept(message.tracked_by(self.unhandled.clone()))?;
        place.room.try_send_message(place.player.id().clone(), message)
    }

    async fn send(&self, message: PlayerMessage) -> Result<(), SeatEnd> {
        let Some(place) = &self.place else {
            return self.unhandled.as_ref().map(|unhandled| unhandled.keep(message)).ok_or(SeatEnd::Left);
        };
        if place.unseated.is_cancelled() && place.end() == SeatEnd::Left {
            return Err(SeatEnd::Left);
        }
        let Some(message) = place.accept(message.tracked_by(self.unhandled.clone())) else { return Ok(()) };
        let Some(refused) = place.room.send_message(place.player.id().clone(), message).await else { return Ok(()) };
        // Wait until the room has returned its queued messages, to preserve their order.
        place.out_of_room().await;
        let Some(message) = refused.give_back() else { return Ok(()) };
        place.forward(message).await;
        Err(place.end())
    }

    async fn leave(&self, reason: &str) -> SeatEnd {
        let Some(place) = &self.place else { return self.ended().await };
        place.leave(reason).await;
        place.end()
    }

    async fn ended(&self) -> SeatEnd {
        let place = match (&self.place, &self.unhandled) {
            (Some(place), Some(_)) => place,
            (Some(_), None) => return std::future::pending().await,
            // Report a move, so that the gateway checks whether the room has a new owner.
            (None, Some(_)) => return SeatEnd::RoomMoved,
            (None, None) => return SeatEnd::Left,
        };
        place.out_of_room().await;
        let end = place.end();
        if end == SeatEnd::Left {
            place.room.settled().await;
        } else {
            place.room.wait_until_ended().await;
        }
        end
    }

    fn has_unhandled(&self) -> bool {
        self.unhandled.as_ref().is_some_and(|unhandled| !unhandled.is_empty())
    }

    fn take_unhandled(&self) -> Vec<PlayerMessage> {
        self.unhandled.as_ref().map_or_default(|unhandled| unhandled.take())
    }
}

impl Place {
    fn find(
        env: &Arc<Environment>,
        running: Option<RoomHandle>,
        joined: &JoinedRoom,
        connection: ConnectionId,
    ) -> Option<Self> {
        let (player, room) = if joined.is_watching() {
            let room = running?;
            (room.core().spectator_on(connection)?, room)
        } else {
            let room = env.sessions.room_by_id(&joined.player_id, &joined.room_id)?;
            (room.player(&joined.player_id)?, room)
        };
        Some(Self { env: Arc::clone(env), room, unseated: player.unseated(connection), player, connection })
    }

    /// Sends a message to the room's new owner, if the room has moved while this connection had the seat.
    async fn forward(&self, message: PlayerMessage) {
        if matches!(self.room.core().ended.get(), Some(Ended::Moved(_))) && self.player.is_on(self.connection) {
            forward(self.env.host.adapter.as_ref(), self.room.id(), message.forwarded(self.player.id().clone())).await;
        }
    }

    /// Returns a player's message for its room, but rejects a spectator's. Otherwise the room could attribute the
    /// spectator's message to a seated player with the same id.
    fn accept(&self, mut message: PlayerMessage) -> Option<PlayerMessage> {
        if !self.player.is_watching() {
            message.connection = Some(self.connection);
            return Some(message);
        }
        let problem = "you are watching: join the room to play";
        if message.content.message_type == REQUEST {
            reject(&self.player, &message.content.data, problem);
        } else {
            self.player.send(ERROR, &json!({ "message": problem }));
        }
        drop(message.set_handled());
        None
    }

    async fn leave(&self, reason: &str) {
        if self.player.is_watching() {
            let core = self.room.core();
            core.remove_spectator(self.connection);
            // Drop queued messages. If the client joins another room on this connection, they would appear to come from
            // the new room.
            if !core.players().iter().any(|player| player.is_on(self.connection)) {
                core.outbox.discard(self.connection);
            }
        } else if !self.unseated.is_cancelled() {
            self.room.remove_player_and_wait(self.player.id(), Leaver::Seated(self.connection), reason).await;
            self.env.host.seat_releases.flush().await;
        }
    }

    async fn out_of_room(&self) {
        tokio::select! {
            () = self.unseated.cancelled() => {}
            () = self.room.wait_until_ended() => {}
        }
    }

    /// Returns why the session ended. Call only after it has ended.
    fn end(&self) -> SeatEnd {
        match self.room.core().ended.get() {
            Some(ended) if ended.goes_on() => SeatEnd::RoomMoved,
            // The room's task was aborted. Report a move, so that the gateway looks the room up in the registry.
            None if self.room.has_ended() => SeatEnd::RoomMoved,
            _ => SeatEnd::Left,
        }
    }
}

/// Forwards a player's message or leave request to a migrated room; returns `false` on failure.
pub(crate) async fn forward(adapter: &dyn DistributedAdapter, room_id: &RoomId, item: Forwarded) -> bool {
    let sent = send_internal(adapter, room_id, FORWARDED, &json!(item), IfMissing::Fail).await;
    sent.inspect_err(|error| tracing::debug!(room = %room_id, %error, "a message could not be forwarded")).is_ok()
}
