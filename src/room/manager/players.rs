//! Calls for players that are in a room of this server: leave, disconnect, message.

use serde_json::{Value, json};

use super::{DistributedRoomManager, refusal::refusal};
use crate::{
    adapter::Consistency,
    model::{PlayerId, RoomId, RoomType},
    protocol::RoomMessage,
    room::{
        ConnectionId, Forwarded, JoinError, RoomError, RoomHandle,
        actor::{Leaver, RoomCommand},
        migration::FORWARDED,
        player_message::PlayerMessage,
    },
};

impl DistributedRoomManager {
    /// Sets whether a seat in a room of this type, or in the single room of this name, is held beside the player's other
    /// seats: see [`Room::BESIDE_OTHER_SEATS`](crate::game::Room::BESIDE_OTHER_SEATS). Set it on every server.
    pub fn set_beside_other_seats(&self, room_type: RoomType, is_beside: bool) {
        self.sessions().set_side_type(room_type, is_beside);
    }

    /// Whether a join gives a seat that is held beside others.
    pub(crate) async fn gives_side_seat(
        &self,
        room_id: Option<&RoomId>,
        room_type: Option<&RoomType>,
    ) -> Result<bool, JoinError> {
        let sessions = self.sessions();
        let room_type = match room_id {
            _ if !sessions.has_side_types() => None,
            None => room_type.cloned(),
            Some(room_id) if let Some(room) = self.room(room_id) => Some(room.room_type().clone()),
            // It may not exist yet.
            Some(room_id) if self.inner.defines_single(room_id) => RoomType::of_single(room_id),
            Some(room_id) => {
                let record = self.adapter().room(room_id, Consistency::Linearizable).await;
                record.map_err(|error| refusal(&error))?.map(|record| record.room_type)
            }
        };
        Ok(room_type.is_some_and(|room_type| sessions.is_side_type(&room_type.defined())))
    }

    /// Removes a player from its room, and returns when `on_leave` has run. Does nothing if it is in no room here.
    ///
    /// The registry learns of it within about 50 ms; a join by id on this server waits for that.
    pub async fn leave(&self, player_id: &PlayerId, reason: &str) {
        if let Some(room) = self.player_room(player_id) {
            room.take_out(player_id, Leaver::Anybody, reason).await;
        }
    }

    /// Removes a player that has come anew, by `connection`, from the room that it is in here, unless that is the room
    /// `except`. If another connection had its seat, that is told.
    #[cfg(feature = "gateway")]
    pub(crate) async fn displace(&self, player_id: &PlayerId, connection: ConnectionId, except: Option<&RoomId>) {
        if let Some(room) = self.sessions().room(player_id).filter(|room| Some(room.id()) != except) {
            self.take_out(&room, player_id, Leaver::Newcomer(connection), "joined another room").await;
        }
    }

    /// Removes a player from a room, and returns once its seat is free in the registry.
    pub(crate) async fn take_out(&self, room: &RoomHandle, player_id: &PlayerId, leaver: Leaver, reason: &str) {
        room.take_out(player_id, leaver, reason).await;
        self.inner.services.releases.flush().await;
    }

    /// Reports that a player's connection has ended. Not needed after
    /// [`Connection::close`](crate::room::Connection::close): rooms notice that themselves.
    pub fn disconnected(&self, player_id: &PlayerId, connection: ConnectionId) {
        for room in self.sessions().room(player_id).into_iter().chain(self.sessions().side_rooms(player_id)) {
            room.disconnected(player_id, connection);
        }
    }

    /// Sends a player's message to its room; waits while the room's mailbox is full.
    ///
    /// # Errors
    /// [`RoomError::NotInRoom`], [`RoomError::Ended`]. Errors of the room's own hooks go to its `on_error`.
    pub async fn handle_message(&self, player_id: &PlayerId, message_type: &str, data: Value) -> Result<(), RoomError> {
        let room = self.player_room(player_id).ok_or(RoomError::NotInRoom)?;
        let message = PlayerMessage::new(RoomMessage { message_type: message_type.to_owned(), data }, None);
        room.command(RoomCommand::Message { player_id: player_id.clone(), message: Box::new(message) }).await
    }

    /// Sends something to a room that has moved; `false` if that fails. The room drops it if the player has come back.
    pub(crate) async fn forward(&self, room_id: &RoomId, item: Forwarded) -> bool {
        let sent = self.send_internal(room_id, FORWARDED, json!(item)).await;
        sent.inspect_err(|error| tracing::debug!(room = %room_id, %error, "a message could not be forwarded")).is_ok()
    }
}
