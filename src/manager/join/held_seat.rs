//! Gives a player who repeats `join_or_create` after a redirect the seat that is held for it.
//!
//! Such a join has the hash of its player's id as its address. The registry hands that seat over only if this server has
//! no open room, and would otherwise take a second one. So the join looks for the seat first.

use tokio::time::timeout;

use super::{Joins, LOOKUP_MAX};
use crate::{
    adapter::Consistency,
    manager::{entry::attempt::Join, seats::Found},
    model::{RoomId, RoomType, SeatId, SeatRequest},
    room::JoinError,
};

impl Joins {
    /// A failed lookup finds nothing.
    pub(super) async fn held_seats(
        &self,
        address_hash: u64,
        room_type: &RoomType,
        consistency: Consistency,
    ) -> Vec<(RoomId, SeatId)> {
        let lookup = timeout(LOOKUP_MAX, self.local.adapter.seats_held_for(address_hash, room_type, consistency));
        lookup.await.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Takes one of the join's held seats if it is on this server, or else any seat. Frees the others that are held here.
    pub(super) async fn reserve_held_or_any(
        &self,
        seat: &SeatRequest,
        room_type: RoomType,
        join: &mut Join,
    ) -> Result<Found, JoinError> {
        let held = join.held_seats.take().unwrap_or_default();
        let mut found = self.take_held_or_any(seat, &held, &room_type, join).await?;
        let Found::Here(grant) = &found else { return Ok(found) };
        if held.len() < 2 && !self.local.adapter.may_have_missed_hold(seat.address_hash, &grant.room).await {
            return Ok(found);
        }
        let mut unused = self.held_seats(seat.address_hash, &room_type, Consistency::Linearizable).await;
        unused.retain(|(room_id, _)| self.hosting.table.room(room_id).is_some());
        let was_held_there = held.iter().chain(&unused).any(|(room_id, _)| *room_id == grant.room.room_id);
        if !was_held_there && !unused.is_empty() {
            self.free(vec![(grant.room.room_id.clone(), grant.seat.seat_id)]).await;
            let request = SeatRequest { seat_id: SeatId::random(), ..seat.clone() };
            found = self.take_held_or_any(&request, &unused, &room_type, join).await?;
            unused.retain(|(_, seat_id)| !matches!(&found, Found::Here(grant) if grant.seat.seat_id == *seat_id));
        }
        self.free(unused).await;
        Ok(found)
    }

    async fn take_held_or_any(
        &self,
        seat: &SeatRequest,
        held: &[(RoomId, SeatId)],
        room_type: &RoomType,
        join: &mut Join,
    ) -> Result<Found, JoinError> {
        for (room_id, _) in held {
            if let Some(grant) = self.seats.confirm_by_player(seat, room_id).await? {
                return Ok(Found::Here(Box::new(grant)));
            }
        }
        self.reserve_any(seat, room_type.clone(), join).await
    }

    async fn free(&self, seats: Vec<(RoomId, SeatId)>) {
        if !seats.is_empty() {
            for (room_id, seat_id) in seats {
                self.seats.give_back(room_id, seat_id);
            }
            self.local.env.host.seat_releases.flush().await;
        }
    }
}
