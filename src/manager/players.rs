//! Manager methods that handle departures, disconnects and messages of players in local rooms.

use serde_json::Value;

use super::DistributedRoomManager;
use crate::{
    host::migration::Forwarded,
    manager::entry::session::forward,
    model::{PlayerId, RoomId, RoomType},
    protocol::PlayerInput,
    room::{
        ConnectionId, PlayerMessage, RoomError, RoomHandle,
        actor::{Leaver, RoomCommand},
    },
};

impl DistributedRoomManager {
    /// Sets whether a join may create a room of this type: see
    /// [`Room::CLIENTS_MAY_CREATE`](crate::game::Room::CLIENTS_MAY_CREATE). Call this on every server.
    pub fn set_clients_may_create(&self, room_type: RoomType, may_create: bool) {
        let mut closed = self.parts.local.types.closed_types.write();
        if may_create {
            closed.remove(&room_type);
        } else {
            closed.insert(room_type);
        }
    }

    pub(crate) fn defines_named(&self, room_type: &RoomType) -> bool {
        RoomType::of_named(room_type.as_str()).is_ok_and(|named| self.parts.local.types.definition(&named).is_some())
    }

    #[cfg(feature = "cli")]
    pub(crate) fn set_rate_factor(&self, room_type: RoomType, factor: u32) {
        self.parts.local.types.rate_factors.write().insert(room_type, factor);
    }

    /// How many times the gateway's packet rate a player of this room may send.
    #[cfg(feature = "gateway")]
    pub(crate) fn rate_factor(&self, room_id: &RoomId) -> u32 {
        let factors = self.parts.local.types.rate_factors.read();
        if factors.is_empty() {
            return 1;
        }
        room_id.possible_names().find_map(|name| factors.get(&name).copied()).unwrap_or(1)
    }

    #[cfg(feature = "gateway")]
    pub(crate) fn is_script(&self, room_type: &RoomType) -> bool {
        self.parts.local.env.host.script_types.get(room_type).is_some()
    }

    /// Marks a type as one whose rooms each load a script, which takes `load_time`.
    pub(crate) fn set_script_type(
        &self,
        room_type: RoomType,
        checksum: u32,
        load_time: std::time::Duration,
        has_restore_hook: bool,
    ) {
        self.parts.local.env.host.script_types.insert(room_type, checksum, load_time, has_restore_hook);
    }

    /// Removes a player from [its room](Self::player_room), and returns when `on_leave` has run. Also waits up to 2 s for the work that
    /// this hook has started. Does nothing if the player is in no local room.
    ///
    /// It also does nothing for a player of a restored room who has not reconnected yet. That player keeps its seat
    /// until its time to reconnect ends, and `on_leave` runs then. To remove it at once, use [`kick`](Self::kick).
    ///
    /// The registry is updated within about 50 ms. A join by id on this server waits for that update.
    pub async fn leave(&self, player_id: &PlayerId, reason: &str) {
        if let Some(room) = self.player_room(player_id) {
            room.remove_player_and_wait(player_id, Leaver::Anybody, reason).await;
        }
    }

    /// Reports that a player's connection has ended. Not needed after
    /// [`Connection::close`](crate::room::Connection::close): rooms notice that themselves.
    pub fn disconnected(&self, player_id: &PlayerId, connection: ConnectionId) {
        for room in self.sessions().rooms(player_id) {
            room.disconnected(player_id, connection);
        }
    }

    /// Sends a player's message to [its room](Self::player_room); waits while the room's mailbox is full.
    ///
    /// # Errors
    /// [`RoomError::NotInRoom`], [`RoomError::Ended`]. Errors of the room's own hooks go to its `on_error`.
    pub async fn handle_message(&self, player_id: &PlayerId, message_type: &str, data: Value) -> Result<(), RoomError> {
        let room = self.player_room(player_id).ok_or(RoomError::NotInRoom)?;
        pass_message(&room, player_id, message_type, data).await
    }

    /// Forwards a player's message or leave request to a migrated room; returns `false` on failure. The room drops the
    /// item if the player has already reconnected.
    pub(crate) async fn forward(&self, room_id: &RoomId, item: Forwarded) -> bool {
        forward(self.adapter().as_ref(), room_id, item).await
    }
}

pub(crate) async fn pass_message(
    room: &RoomHandle,
    player_id: &PlayerId,
    message_type: &str,
    data: Value,
) -> Result<(), RoomError> {
    let message = PlayerMessage::new(PlayerInput::new(message_type, data), None);
    room.command(RoomCommand::Message { player_id: player_id.clone(), message: Box::new(message) }).await
}
