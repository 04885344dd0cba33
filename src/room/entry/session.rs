//! A player's time in a room: the gateway has a session for each of its players, the relay's host for those of other
//! gateways. [`Unhandled`] has the rule for what is sent again after a move.

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::{
    adapter::DistributedAdapter,
    model::RoomId,
    protocol::{RoomMessage, message::ERROR},
    room::{
        Connection, ConnectionId, Forwarded, JoinedRoom, Player, RoomHandle,
        actor::Leaver,
        core::Ended,
        migration::FORWARDED,
        player_message::{PlayerMessage, Unhandled},
        services::Services,
        single,
    },
};

/// How a session has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SeatEnd {
    /// The player is out of the room.
    Left,
    /// Another connection has the seat. Only relayed sessions end so: a room closes a connection of its own server itself.
    Replaced,
    /// The room goes on elsewhere, or waits for another server. The player's seat is kept for a while.
    RoomMoved,
    /// The room's server cannot be reached any more.
    Lost,
}

/// A player in a room, of this server or another one.
#[async_trait]
pub(crate) trait Session: Send + Sync {
    /// Sends a message to the room if nothing has to be waited for; else returns it.
    fn try_send(&self, message: PlayerMessage) -> Option<PlayerMessage>;

    /// Sends a message to the room; waits while its mailbox is full. The error says why the message may be lost.
    async fn send(&self, message: PlayerMessage) -> Result<(), SeatEnd>;

    /// Gives the seat up, if no other connection has it by now. Returns once it is free, or the room has moved before that.
    async fn leave(&self, reason: &str) -> SeatEnd;

    /// Returns once the session is over; never if the room itself tells the player where to go. By then the room has sent
    /// the player everything. Cancel-safe.
    async fn ended(&self) -> SeatEnd;

    /// Whether there are messages that may have to be sent again.
    fn has_unhandled(&self) -> bool;

    /// Returns `None` once there are no such messages, or how the session has ended before that.
    async fn drained(&self) -> Option<SeatEnd> {
        if self.has_unhandled() { Some(self.ended().await) } else { None }
    }

    /// The messages that the room's next owner must get first, after the [end](Self::ended).
    fn take_unhandled(&self) -> Vec<PlayerMessage>;

    /// Sets whether the player's connection is entering the same room again.
    fn set_reentering(&self, _is_reentering: bool) {}
}

/// A player in a room of this server. It stays with the task that has let the player in, even if that ends and the room
/// is on this server again.
pub(in crate::room) struct LocalSession {
    /// `None` if the room had left this server, or let the player go, as soon as the player was in.
    place: Option<Place>,
    /// `None` if the player is redirected when its room moves.
    unhandled: Option<Arc<Unhandled>>,
}

struct Place {
    services: Arc<Services>,
    room: RoomHandle,
    player: Player,
    connection: ConnectionId,
    unseated: CancellationToken,
}

impl LocalSession {
    /// Begins the session of a player whom a room has just let in. `running`: the room of that id on this server.
    pub(in crate::room) fn enter(
        services: &Arc<Services>,
        running: Option<RoomHandle>,
        joined: &JoinedRoom,
        connection: &Connection,
    ) -> Self {
        let unhandled = connection.is_carried().then(|| Unhandled::new(connection.clone()));
        Self { place: Place::find(services, running, joined, connection.id()), unhandled }
    }
}

#[async_trait]
impl Session for LocalSession {
    fn try_send(&self, message: PlayerMessage) -> Option<PlayerMessage> {
        let Some(place) = self.place.as_ref().filter(|place| !place.unseated.is_cancelled()) else {
            return Some(message);
        };
        let message = place.unless_watching(message.tracked_by(self.unhandled.clone()))?;
        place.room.try_say(place.player.id().clone(), message)
    }

    async fn send(&self, message: PlayerMessage) -> Result<(), SeatEnd> {
        let Some(place) = &self.place else {
            return self.unhandled.as_ref().map(|unhandled| unhandled.keep(message)).ok_or(SeatEnd::Left);
        };
        if place.unseated.is_cancelled() && place.end() == SeatEnd::Left {
            return Err(SeatEnd::Left);
        }
        let Some(message) = place.unless_watching(message.tracked_by(self.unhandled.clone())) else { return Ok(()) };
        let Some(refused) = place.room.say(place.player.id().clone(), message).await else { return Ok(()) };
        // Those that the room has taken go back first.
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
            // The gateway finds out whether the room goes on elsewhere.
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
        self.unhandled.as_ref().map(|unhandled| unhandled.take()).unwrap_or_default()
    }
}

impl Place {
    fn find(
        services: &Arc<Services>,
        running: Option<RoomHandle>,
        joined: &JoinedRoom,
        connection: ConnectionId,
    ) -> Option<Self> {
        let (player, room) = if joined.is_watching() {
            let room = running?;
            (room.core().watcher_on(connection)?, room)
        } else {
            let room = services.sessions.room_by_id(&joined.player_id, &joined.room_id)?;
            (room.player(&joined.player_id)?, room)
        };
        Some(Self { services: Arc::clone(services), room, unseated: player.unseated(connection), player, connection })
    }

    /// Sends a message to the room's new owner, if the room has moved while this connection had the seat.
    async fn forward(&self, RoomMessage { message_type, data }: RoomMessage) {
        if matches!(self.room.core().ended.get(), Some(Ended::Moved(_))) && self.player.is_on(self.connection) {
            let player_id = self.player.id().clone();
            forward(
                self.services.adapter.as_ref(),
                self.room.id(),
                Forwarded::Message { player_id, message_type, data },
            )
            .await;
        }
    }

    /// A watcher may be a player too, by another connection: the room must not take this for the player's message.
    fn unless_watching(&self, message: PlayerMessage) -> Option<PlayerMessage> {
        if !self.player.is_watching() {
            return Some(message);
        }
        self.player.send(ERROR, &json!({ "message": "you are watching: join the room to play" }));
        message.set_handled();
        None
    }

    async fn leave(&self, reason: &str) {
        if self.player.is_watching() {
            let core = self.room.core();
            core.remove_watcher(self.connection);
            // It may join another room on the same connection, and must not take this room's state for that one's.
            if !core.players().iter().any(|player| player.is_on(self.connection)) {
                core.outbox.discard(self.connection);
            }
        } else if !self.unseated.is_cancelled() {
            self.room.take_out(self.player.id(), Leaver::Seated(self.connection), reason).await;
            self.services.releases.flush().await;
        }
    }

    async fn out_of_room(&self) {
        tokio::select! {
            () = self.unseated.cancelled() => {}
            () = self.room.wait_until_ended() => {}
        }
    }

    /// What has become of the player's place, once that is over.
    fn end(&self) -> SeatEnd {
        match self.room.core().ended.get() {
            Some(ended) if ended.goes_on() => SeatEnd::RoomMoved,
            // Its task was ended from outside: whether the room goes on, the registry knows.
            None if self.room.has_ended() => SeatEnd::RoomMoved,
            _ => SeatEnd::Left,
        }
    }
}

/// Sends something to a room that has moved; `false` if that fails.
pub(crate) async fn forward(adapter: &dyn DistributedAdapter, room_id: &RoomId, item: Forwarded) -> bool {
    let sent = single::deliver(adapter, room_id, FORWARDED, json!(item), None).await;
    sent.inspect_err(|error| tracing::debug!(room = %room_id, %error, "a message could not be forwarded")).is_ok()
}
