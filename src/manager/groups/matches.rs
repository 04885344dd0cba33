//! Creates rooms and reserves seats for matchmaking queues.
//!
//! A match is a private room, so a join by room type never finds it. Each seat is held until its player joins with the
//! reservation, even if the room runs on this server.

use std::time::Duration;

use serde_json::Value;
use tokio::sync::mpsc;

use crate::{
    adapter::Creator,
    clock::millis,
    manager::{
        DistributedRoomManager, hosting::match_watchers::StartedMatch, placement::new_rooms::preferring,
        refusal::refusal,
    },
    model::{Metadata, PlayerId, Preferences, RoomId, RoomRegistration, RoomType, SeatId, SeatRequest, SeatTarget},
    room::{JoinError, entry::token::SessionToken},
};

/// The parameters for creating a match's room.
pub(crate) struct NewMatch {
    pub(crate) room_type: RoomType,
    pub(crate) options: Value,
    pub(crate) metadata: Metadata,
    /// Each player's server preferences.
    pub(crate) preferences: Vec<Preferences>,
}

impl DistributedRoomManager {
    /// Creates a room on the best server for the group and holds all the seats. Removes the room on failure.
    pub(crate) async fn create_match(
        &self,
        new: &NewMatch,
        seats: &[(PlayerId, SeatId)],
        hold: Duration,
    ) -> Result<RoomRegistration, JoinError> {
        self.parts.local.require_serving().await?;
        let servers = self.parts.placement.servers_for_group(&new.preferences, &new.room_type).await?;
        let room = self
            .parts
            .placement
            .place_room(
                &preferring(&servers),
                &new.room_type,
                (&new.options).into(),
                &new.metadata,
                true,
                Creator::Game,
            )
            .await?;
        let outcome = self.hold_seats(&room.room_id, seats, hold).await;
        if outcome.is_err() {
            self.parts.placement.remove_unused_room(&room).await;
        }
        outcome
    }

    /// Reserves the given seats in a room: either all of them or none.
    pub(crate) async fn hold_seats(
        &self,
        room_id: &RoomId,
        seats: &[(PlayerId, SeatId)],
        hold: Duration,
    ) -> Result<RoomRegistration, JoinError> {
        let caller = self.parts.local.require_serving().await?;
        let request = |(player_id, seat_id): &(PlayerId, SeatId)| SeatRequest {
            seat_id: *seat_id,
            player_id: player_id.clone(),
            target: SeatTarget::Room(room_id.clone()),
            caller: caller.clone(),
            token: SessionToken::random(*seat_id).hash(),
            hold_ms: millis(hold),
            address_hash: 0,
        };
        let (grants, failure) =
            self.parts.groups.seats.take_seats(&seats.iter().map(request).collect::<Vec<_>>()).await;
        let error = match (failure, grants.last()) {
            (Some(error), _) => refusal(error),
            (None, Some(last)) => return Ok(last.room.clone()),
            (None, None) => JoinError::Unavailable("a match needs a player".to_owned()),
        };
        self.parts.groups.seats.free_unused_seats(&grants).await;
        Err(error)
    }

    /// Kicks the player who occupies a seat in a local match; returns `false` if the seat has no player.
    pub(crate) fn kick_from_seat(&self, room_id: &RoomId, seat_id: SeatId) -> bool {
        let Some(room) = self.room(room_id) else { return false };
        let player = room.core().player_on_seat(seat_id);
        player.inspect(|player| room.kick(player.id(), "this player has entered the queue again")).is_some()
    }

    /// Frees a seat in a local room if the seat is held but not yet joined. Returns whether the seat is free now.
    pub(crate) async fn free_held_seat(&self, room_id: &RoomId, seat_id: SeatId) -> bool {
        let Some(room) = self.room(room_id) else { return false };
        self.parts.groups.seats.free_held_seat(&room, seat_id).await
    }

    /// Subscribes to a queue's matches that are created or restored on this server.
    pub(crate) fn watch_matches(&self, queue: &str) -> mpsc::UnboundedReceiver<StartedMatch> {
        self.parts.hosting.match_watchers.watch(queue)
    }

    /// Restricts a room type: only matchmaking queues may create its rooms and assign their seats.
    pub(crate) fn keep_for_queues(&self, room_type: RoomType) {
        self.parts.local.types.queue_types.write().insert(room_type);
    }

    /// The `max_players` of a room type that this server defines.
    pub(crate) fn seats_of(&self, room_type: &RoomType) -> Option<u32> {
        Some(self.parts.local.types.definition(room_type)?.config.max_players)
    }

    /// The address at which players reach this server.
    pub(crate) fn player_address(&self) -> String {
        self.options().registration().player_address()
    }
}
