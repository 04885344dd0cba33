//! Creates a named room for a player, if the game allows it and the player's address is within its room limit.

use super::Joins;
use crate::{
    adapter::Freshness,
    manager::{
        entry::attempt::Join,
        refusal::{refusal, room_not_open},
    },
    model::{RoomId, RoomState, RoomType},
    room::{JoinError, Redirect},
};

impl Joins {
    /// Registers a named room. Returns a redirect if another server is to take the player's seat: one that defines the
    /// room's type if this server does not, or the new room's owner if the player is relayed.
    pub(super) async fn create_named(&self, room_id: &RoomId, join: &mut Join) -> Result<Option<Redirect>, JoinError> {
        let (room_type, key) = room_id.type_and_key().ok_or_else(|| room_not_open(room_id))?;
        self.local.types.check_creation(&room_type)?;
        let Some(definition) = self.local.types.definition(&room_type) else {
            let redirect = self.redirect_to_type(room_id, room_type).await?;
            join.budget.check()?;
            join.budget.record(room_id);
            return Ok(Some(redirect));
        };
        join.budget.check()?;
        let player_id = &join.request.player_id;
        let login = join.request.connection.login().of_player(player_id).read();
        let refused = |reason| JoinError::Refused { room_id: room_id.clone(), reason };
        (definition.factory)()
            .hooks()
            .check_create(&key, player_id, &login)
            .map_err(|error| refused(error.to_string()))?;
        // Count the room toward the IP address's room limit before registering the room. A registration that times out
        // may still create the room. If no room was created, the entry soon stops counting toward the limit.
        join.budget.record(room_id);
        let record = self.placement.register_named(room_id, &room_type).await.map_err(refusal)?;
        let is_elsewhere = record.server_id.as_ref().is_some_and(|owner| *owner != self.local.options.server_id);
        // A relayed player arrives at once, so holding its seat would only cost a command and a read.
        let is_relayed = is_elsewhere && join.request.connection.gateway_reconnects();
        Ok((is_relayed && record.state == RoomState::Creating).then(|| Redirect::to(&record, None)))
    }

    async fn redirect_to_type(&self, room_id: &RoomId, room_type: RoomType) -> Result<Redirect, JoinError> {
        let servers = self.local.server_list(Freshness::Cached).await?;
        let serving = servers.iter().filter(|server| server.room_types.contains_key(&room_type));
        let server = serving.min_by_key(|server| server.room_count).ok_or_else(|| room_not_open(room_id))?;
        let server_id = Some(server.server_id.clone());
        let address = server.player_address();
        Ok(Redirect { server_id, address, room_type, room_id: room_id.clone(), reservation: None, session_token: None })
    }
}
