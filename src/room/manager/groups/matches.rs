//! Rooms and seats for the matches of queues.
//!
//! A match is a private room, so no join by type finds it. Its seats are held, also on this server, until each player
//! joins with its reservation.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::mpsc;

use super::seats::preferring;
use crate::{
    clock::millis,
    model::{
        Epoch, Metadata, PlayerId, Preferences, RoomId, RoomRegistration, RoomState, RoomType, SeatId, SeatRequest,
        SeatState, SeatTarget, ServerRegistration,
    },
    room::{
        JoinError, RoomHandle,
        entry::token::SessionToken,
        manager::{DistributedRoomManager, Inner, refusal::refusal},
    },
};

/// For each queue, who is told of its matches that start on this server.
pub(in crate::room::manager) type MatchWatchers = Mutex<HashMap<String, mpsc::UnboundedSender<StartedMatch>>>;

/// A match that has started on this server.
pub(crate) struct StartedMatch {
    pub(crate) room: RoomHandle,
    /// `false` if it was restored.
    pub(crate) is_new: bool,
}

/// The room of a new match.
pub(crate) struct NewMatch {
    pub(crate) room_type: RoomType,
    pub(crate) options: Value,
    pub(crate) metadata: Metadata,
    /// Those of each player.
    pub(crate) preferences: Vec<Preferences>,
}

impl DistributedRoomManager {
    /// Creates a room on the server that is best for all, with all these seats held; or leaves nothing behind.
    pub(crate) async fn create_match(
        &self,
        new: &NewMatch,
        seats: &[(PlayerId, SeatId)],
        hold: Duration,
    ) -> Result<RoomRegistration, JoinError> {
        let inner = &self.inner;
        inner.require_serving().await?;
        let servers = inner.servers_for_group(&new.preferences, &new.room_type).await?;
        let room = inner.place_room(&preferring(&servers), &new.room_type, &new.options, &new.metadata, true).await?;
        let outcome = self.hold_seats(&room.room_id, seats, hold).await;
        if outcome.is_err() {
            inner.take_back(&room).await;
        }
        outcome
    }

    /// Holds all these seats in a room, or none.
    pub(crate) async fn hold_seats(
        &self,
        room_id: &RoomId,
        seats: &[(PlayerId, SeatId)],
        hold: Duration,
    ) -> Result<RoomRegistration, JoinError> {
        let caller = self.inner.require_serving().await?;
        let request = |(player_id, seat_id): &(PlayerId, SeatId)| SeatRequest {
            seat_id: *seat_id,
            player_id: player_id.clone(),
            target: SeatTarget::Room(room_id.clone()),
            caller: caller.clone(),
            token: SessionToken::random(*seat_id).hash(),
            hold_ms: millis(hold),
            address_hash: 0,
        };
        let (grants, failure) = self.inner.take_seats(&seats.iter().map(request).collect::<Vec<_>>()).await;
        let error = match (failure, grants.last()) {
            (Some(error), _) => refusal(&error),
            (None, Some(last)) if grants.iter().all(|grant| grant.seat.state == SeatState::Held) => {
                return Ok(last.room.clone());
            }
            (None, _) => JoinError::Unavailable(
                "matches need data format 6: update all nodes, and remove ROOMRAFT_FORMAT_MAX".to_owned(),
            ),
        };
        self.inner.free_unused_seats(&grants).await;
        Err(error)
    }

    /// Removes the player of a seat from a match on this server; `false` if the seat has none.
    pub(crate) fn kick_from_seat(&self, room_id: &RoomId, seat_id: SeatId) -> bool {
        let Some(room) = self.room(room_id) else { return false };
        let player = room.core().player_on_seat(seat_id);
        player.inspect(|player| room.kick(player.id(), "this player has entered the queue again")).is_some()
    }

    /// Frees a seat in a room of this server if it is only held. Returns whether the seat is free now.
    pub(crate) async fn free_held_seat(&self, room_id: &RoomId, seat_id: SeatId) -> bool {
        self.inner.free_held_seat(room_id, seat_id).await
    }

    /// The matches of a queue that start on this server from now on, new or restored.
    pub(crate) fn watch_matches(&self, queue: &str) -> mpsc::UnboundedReceiver<StartedMatch> {
        let (sender, matches) = mpsc::unbounded_channel();
        self.inner.match_watchers.lock().insert(queue.to_owned(), sender);
        matches
    }

    /// From now on, only queues create rooms of this type and give seats in them.
    pub(crate) fn keep_for_queues(&self, room_type: RoomType) {
        self.inner.queue_types.write().insert(room_type);
    }

    /// The `max_players` of a room type that this server defines.
    pub(crate) fn seats_of(&self, room_type: &RoomType) -> Option<u32> {
        Some(self.inner.definition(room_type)?.config.max_players)
    }

    /// The address under which players know this server.
    pub(crate) fn player_address(&self) -> String {
        ServerRegistration::new(&self.options().registration(), Epoch(0), 0).player_address()
    }
}

impl Inner {
    pub(in crate::room::manager) fn announce_if_match(&self, record: &RoomRegistration, room: &RoomHandle) {
        if let Some(queue) = record.metadata.queue()
            && let Some(watcher) = self.match_watchers.lock().get(queue)
        {
            // Nobody listens once the server has stopped.
            let _ = watcher.send(StartedMatch { room: room.clone(), is_new: record.state == RoomState::Creating });
        }
    }
}
