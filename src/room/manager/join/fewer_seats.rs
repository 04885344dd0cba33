//! A join by type whose options choose fewer seats for the room that it may create.
//!
//! The registry would give a new room the seats of its type, and fill them before the room could object. So the room is
//! registered first, in a step of its own.

use super::{Joins, seats::seat_target};
use crate::{
    adapter::{AdapterError, Creator},
    model::SeatRequest,
    registry::Rejection,
    room::{
        JoinError, JoinRequest, JoinTarget,
        entry::attempt::Join,
        manager::{
            refusal::{is_room_closed, refusal},
            seats::Found,
        },
    },
};

/// Other players may fill a new room before its creator has a seat.
const NEW_ROOMS_MAX: usize = 16;

impl Joins {
    /// Takes a seat in any open room, or in a new one. Returns `None` if the join chooses no seats.
    pub(super) async fn reserve_with_fewer_seats(
        &self,
        seat: &SeatRequest,
        join: &mut Join,
    ) -> Result<Option<Found>, JoinError> {
        let Join { request: JoinRequest { target, preferences, .. }, wanted, budget, .. } = join;
        // After a redirect, only the fallback has the options.
        let target = wanted.as_deref().unwrap_or(target);
        let JoinTarget::Type { room_type, options, metadata } = target else { return Ok(None) };
        if self.local.types.chosen_seats(room_type, options).is_none() {
            return Ok(None);
        }
        // Without candidate servers the registry finds an open room, but creates none.
        let seat = &SeatRequest { target: seat_target(target), ..seat.clone() };
        if let Some(found) = self.reserve_in_open_room(seat).await? {
            return Ok(Some(found));
        }
        // Players who come together would otherwise each create a room.
        let _turn = self.creating.lock().await;
        for _ in 0..NEW_ROOMS_MAX {
            if let Some(found) = self.reserve_in_open_room(seat).await? {
                return Ok(Some(found));
            }
            budget.check()?;
            let room =
                self.placement.place_room(preferences, room_type, options, metadata, false, Creator::Join).await?;
            budget.record(&room.room_id);
            // After a failure the room stays: it is open, and others may be in it already.
            match self.seats.reserve_in_room(seat, &room.room_id).await {
                Err(error) if is_room_closed(&error) => {}
                outcome => return outcome.map(Some).map_err(refusal),
            }
        }
        Err(JoinError::Unavailable("other players have filled each new room: try again".to_owned()))
    }

    async fn reserve_in_open_room(&self, seat: &SeatRequest) -> Result<Option<Found>, JoinError> {
        match self.seats.reserve(seat.clone()).await {
            Ok(grant) => Ok(Some(Found::of(grant, &seat.caller))),
            Err(AdapterError::Rejected(Rejection::NoCapacity(_))) => Ok(None),
            Err(error) => Err(refusal(error)),
        }
    }
}
