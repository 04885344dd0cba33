//! Finds the seats that a player has already, and takes it back to one.

use tokio::time::timeout;

use super::{END_LIMIT, Joins, room_ended};
use crate::{
    adapter::Consistency,
    manager::{
        DistributedRoomManager,
        entry::attempt::{Attempt, Entered, Join, Requester},
        hosting::ownership::Owner,
        refusal::{refusal, room_not_open},
    },
    model::{Metadata, PlayerId, RoomId, RoomRegistration, RoomType, SeatId, ServerEpoch},
    room::{
        JoinError, Redirect, RoomHandle, SessionToken,
        actor::{PlayerJoin, RoomCommand},
    },
    util::{log_limit::log_limited, task::spawn},
};

const ENDED: &str = "the room has just ended here: try again";

impl DistributedRoomManager {
    /// Lists the player's rooms that a join by type could have given it, oldest first.
    pub(crate) async fn own_rooms(
        &self,
        player_id: &PlayerId,
        room_type: &RoomType,
        is_private: bool,
        metadata: &Metadata,
    ) -> Result<Vec<RoomId>, JoinError> {
        let seats = self.own_seats(player_id, if is_private { room_type.private() } else { Some(room_type.clone()) });
        let rooms = seats.await?.into_iter().map(|(room, _)| room);
        let fits = |room: &RoomRegistration| room.metadata.queue().is_none() && room.metadata.contains_all(metadata);
        Ok(rooms.filter(fits).map(|room| room.room_id).collect())
    }

    /// Returns the player's newest seat in a match of a queue.
    pub(crate) async fn own_match(
        &self,
        player_id: &PlayerId,
        match_type: &RoomType,
        queue: &str,
    ) -> Result<Option<(RoomId, SeatId)>, JoinError> {
        let seats = self.own_seats(player_id, match_type.private()).await?.into_iter();
        let newest = seats.rev().find(|(room, _)| room.metadata.queue() == Some(queue));
        Ok(newest.map(|(room, seat_id)| (room.room_id, seat_id)))
    }

    /// Lets later calls of a logged-in player find its seat in this room.
    pub(crate) fn note_seat(&self, player_id: &PlayerId, room_id: &RoomId) {
        if room_id.type_and_key().is_some() {
            return;
        }
        let (adapter, player_id, room_id) = (self.adapter().clone(), player_id.clone(), room_id.clone());
        spawn(async move {
            if let Err(error) = adapter.note_seat(&player_id, &room_id).await {
                log_limited!(warn, room = %room_id, %error, "a player's next device may not find its seat");
            }
        });
    }

    async fn own_seats(
        &self,
        player_id: &PlayerId,
        registered_type: Option<RoomType>,
    ) -> Result<Vec<(RoomRegistration, SeatId)>, JoinError> {
        let Some(room_type) = registered_type else { return Ok(Vec::new()) };
        self.adapter().fetch_batch().await;
        self.adapter().seats_of_player(player_id, &room_type).await.map_err(refusal)
    }
}

impl Joins {
    /// Takes the player to its seat in the join's room, and gives it no new one.
    pub(super) async fn try_return(&self, join: &mut Join, player: &Requester, server: &ServerEpoch) -> Attempt {
        let room_id = join.request.target.room_id().cloned();
        let room_id = room_id.ok_or_else(|| JoinError::Invalid("a reservation needs a roomId".to_owned()))?;
        let record = match self.hosting.owner(server, &room_id).await? {
            Owner::Elsewhere(record) => return Ok(Entered::Redirected(Redirect::to(&record, Some(SeatId::OWN)))),
            Owner::Here(record) => record,
        };
        let Some(room) = self.hosting.ensure_running(server, &record)? else { return room_ended(ENDED) };
        self.enter_own_seat(&room, join, player).await.unwrap_or_else(|| Err(room_not_open(&room_id).into()))
    }

    /// The room if this server owns it, even if it has yet to start here.
    pub(super) async fn room_here(&self, server: &ServerEpoch, room_id: &RoomId) -> Option<RoomHandle> {
        if let Some(room) = self.hosting.table.room(room_id) {
            return Some(room);
        }
        let record = self.local.adapter.room(room_id, Consistency::Local).await.ok()??;
        record.server_id.filter(|owner| *owner == server.server_id)?;
        let Owner::Here(record) = self.hosting.owner(server, room_id).await.ok()? else { return None };
        self.hosting.ensure_running(server, &record).ok()?
    }

    /// `None` if the player has no seat in this room. Waits for a restore, before which a room knows no players.
    pub(super) async fn enter_own_seat(
        &self,
        room: &RoomHandle,
        join: &mut Join,
        player: &Requester,
    ) -> Option<Attempt> {
        if timeout(END_LIMIT, room.begun()).await.is_err() {
            return Some(Err(JoinError::Unavailable("the room is starting: try again".to_owned()).into()));
        }
        let player_id = room.player(&join.request.player_id)?.id().clone();
        let command =
            |entry| RoomCommand::Return(Box::new(PlayerJoin { player_id, data: serde_json::Value::Null, entry }));
        let spare = SessionToken::random(join.request.reservation.unwrap_or(SeatId::OWN));
        Some(self.enter_room(room, player, spare, command, ENDED).await)
    }
}
