//! A join by type whose options choose fewer seats for the room that it may create.
//!
//! The registry would give a new room the seats of its type, and fill them before the room could object. So the room is
//! registered first, in a step of its own.

use serde_json::Value;
use tokio::time::Instant;

use super::{Joins, seats::seat_target};
use crate::{
    adapter::AdapterError,
    model::{Metadata, Preferences, RoomType, SeatRequest},
    registry::Rejection,
    room::{
        JoinError, JoinRequest, JoinTarget,
        entry::{attempt::Join, budget::RoomBudget},
        manager::{
            placement::new_rooms::Wanted,
            refusal::{is_room_closed, refusal},
            seats::Found,
        },
    },
};

/// Other players may fill a new room before its creator has a seat.
const NEW_ROOMS_MAX: usize = 16;

/// The parts of a join that chooses its seats.
pub(super) struct SeatChoice<'a> {
    seats: u32,
    target: &'a JoinTarget,
    room_type: &'a RoomType,
    options: &'a Value,
    metadata: &'a Metadata,
    preferences: &'a Preferences,
    budget: &'a RoomBudget,
}

impl Joins {
    pub(super) fn seat_choice<'a>(&self, join: &'a Join) -> Option<SeatChoice<'a>> {
        let Join { request: JoinRequest { target, preferences, .. }, wanted, budget, .. } = join;
        // After a redirect, only the fallback has the options.
        let target = wanted.as_deref().unwrap_or(target);
        let JoinTarget::Type { room_type, options, metadata } = target else { return None };
        let seats = self.local.types.chosen_seats(room_type, options)?;
        Some(SeatChoice { seats, target, room_type, options, metadata, preferences, budget })
    }

    /// Takes a seat in any open room, or in a new one.
    pub(super) async fn reserve_with_fewer_seats(
        &self,
        seat: &SeatRequest,
        choice: SeatChoice<'_>,
    ) -> Result<Found, JoinError> {
        let SeatChoice { seats, target, room_type, options, metadata, preferences, budget } = choice;
        let create = || async {
            budget.check()?;
            let wanted = Wanted::by_join(room_type, options, metadata);
            let room = self.placement.place_with_seats(preferences, &wanted, Some(seats)).await?;
            budget.record(&room.room_id);
            Ok::<_, JoinError>((room.room_id, Instant::now()))
        };
        let burst = self.pending_rooms.burst(room_type, metadata);
        for _ in 0..NEW_ROOMS_MAX {
            let search_began = Instant::now();
            // Without candidate servers the registry finds an open room, but creates none.
            match self.seats.reserve(SeatRequest { target: seat_target(target), ..seat.clone() }).await {
                Err(AdapterError::Rejected(Rejection::NoCapacity(_))) => {}
                outcome => return outcome.map(|grant| Found::of(grant, &seat.caller)).map_err(refusal),
            }
            let room = burst.share_room(seats, search_began);
            let (room_id, _) = room.get_or_try_init(create).await?;
            // After a failure the room stays: it is open, and others may be in it already.
            match self.seats.reserve_in_room(seat, room_id).await {
                Err(error) if is_room_closed(&error) => {}
                outcome => return outcome.map_err(refusal),
            }
        }
        Err(JoinError::Unavailable("other players have filled each new room: try again".to_owned()))
    }
}
