//! A join by type whose options choose fewer seats for the room that it may create.
//!
//! The registry would give a new room the seats of its type, and fill them before the room could object. So the room is
//! registered first, in a step of its own. Two servers that did so at once would leave their players in two rooms, so
//! they try a lock first. Nobody queues for that lock: between distant servers, the joins of a burst would time out.

use std::{sync::Arc, time::Duration};

use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Joins, pending_rooms::Group, seats::seat_target};
use crate::{
    adapter::{AdapterError, Consistency},
    manager::{
        entry::{attempt::Join, budget::RoomBudget},
        local_server::LocalServer,
        placement::new_rooms::Wanted,
        refusal::{is_room_closed, refusal},
        seats::Found,
    },
    model::{
        LockToken, Metadata, Preferences, RoomId, RoomType, RoutingRequest, SeatRequest,
        encoding::address_hash::{of_player, presents_reservation},
    },
    registry::Rejection,
    room::{JoinError, JoinRequest, JoinTarget},
    util::{hash::sha256_hex, key_order::KeyOrder},
};

/// Other players may fill a new room before its creator has a seat.
const NEW_ROOMS_MAX: usize = 16;
/// How many of the nearby rooms a search tries, if other players take their seats first.
const NEAR_ROOMS_MAX: usize = 3;
/// How long a group waits for the lock's answer, and then for the room of another holder.
const LOCK_WAIT: Duration = Duration::from_secs(1);
const SEARCH_PAUSE: Duration = Duration::from_millis(100);
/// Frees the lock of a server that has died.
const LOCK_TTL: Duration = Duration::from_secs(2);
/// A join that keeps losing its seat to others stops waiting for rooms after this time.
const PATIENCE: Duration = Duration::from_secs(3);

/// The parts of a join that chooses its seats.
pub(super) struct SeatChoice<'a> {
    seats: u32,
    target: &'a JoinTarget,
    room_type: &'a RoomType,
    options: &'a Value,
    options_order: &'a KeyOrder,
    metadata: &'a Metadata,
    preferences: &'a Preferences,
    budget: &'a RoomBudget,
}

/// One join's search for a seat.
struct Search<'a> {
    joins: &'a Joins,
    seat: &'a SeatRequest,
    choice: SeatChoice<'a>,
    began: Instant,
}

/// The outcome of a group's one attempt to take the lock.
enum Lock {
    Own {
        _guard: LockGuard,
    },
    Taken,
    /// It is not needed, or the backend has failed.
    Skipped,
}

/// Releases the lock in the background when dropped. If that fails, the lock expires.
struct LockGuard {
    local: Arc<LocalServer>,
    key: String,
    token: LockToken,
}

impl Joins {
    pub(super) fn seat_choice<'a>(&self, join: &'a Join) -> Option<SeatChoice<'a>> {
        let Join { request: JoinRequest { target, preferences, .. }, wanted, budget, options_order, .. } = join;
        // After a redirect, only the fallback has the options.
        let target = wanted.as_deref().unwrap_or(target);
        let JoinTarget::Type { room_type, options, metadata } = target else { return None };
        let seats = self.local.types.chosen_seats(room_type, options)?;
        Some(SeatChoice { seats, target, room_type, options, options_order, metadata, preferences, budget })
    }

    /// Takes a seat in an open room, or in a new one.
    pub(super) async fn reserve_with_fewer_seats(
        &self,
        seat: &SeatRequest,
        choice: SeatChoice<'_>,
    ) -> Result<Found, JoinError> {
        let burst = self.pending_rooms.burst(choice.room_type, choice.metadata);
        let search = Search { joins: self, seat, choice, began: Instant::now() };
        for _ in 0..NEW_ROOMS_MAX {
            let search_began = Instant::now();
            if let Some(found) = search.take_open_seat(Consistency::Local).await? {
                return Ok(found);
            }
            let group = burst.join_group(search.choice.seats, search_began);
            if let Some(found) = search.take_seat_with(&group).await? {
                return Ok(found);
            }
        }
        Err(JoinError::Unavailable("other players have filled each new room: try again".to_owned()))
    }
}

impl Search<'_> {
    /// Takes a seat in a room that exists. If the router prefers near servers, it must be on one of the nearest.
    async fn take_open_seat(&self, consistency: Consistency) -> Result<Option<Found>, JoinError> {
        let Some(mut rooms) = self.near_rooms(consistency).await? else { return self.take_any_seat().await };
        for attempt in 0..rooms.len().min(NEAR_ROOMS_MAX) {
            // All who have lost a seat in the first room would otherwise compete for the second.
            let index = if attempt == 0 { 0 } else { rand::random_range(0..rooms.len()) };
            if let Some(found) = self.take_seat_in(&rooms.swap_remove(index)).await? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Returns `None` if any open room will do.
    async fn near_rooms(&self, consistency: Consistency) -> Result<Option<Vec<RoomId>>, JoinError> {
        let SeatChoice { room_type, metadata, preferences, .. } = self.choice;
        // Only the registry finds the seat that is held for a redirected client without its reservation.
        let hash = self.seat.address_hash;
        if hash != 0 && !presents_reservation(hash) && hash != of_player(&self.seat.player_id) {
            return Ok(None);
        }
        let request = RoutingRequest {
            room_type: Some(room_type.clone()),
            preferences: preferences.clone(),
            ..RoutingRequest::new(self.seat.player_id.clone())
        };
        self.joins.placement.nearest_open_rooms(request, room_type, metadata, consistency).await
    }

    /// Lets the registry search. It has an index of the open rooms, whereas a read goes through all rooms of the type.
    async fn take_any_seat(&self) -> Result<Option<Found>, JoinError> {
        // Without candidate servers the registry finds an open room, but creates none.
        let request =
            SeatRequest { target: seat_target(self.choice.target, self.choice.options_order), ..self.seat.clone() };
        match self.joins.seats.reserve(request).await {
            Err(AdapterError::Rejected(Rejection::NoCapacity(_))) => Ok(None),
            outcome => outcome.map(|grant| Some(Found::of(grant, &self.seat.caller))).map_err(refusal),
        }
    }

    async fn take_seat_in(&self, room_id: &RoomId) -> Result<Option<Found>, JoinError> {
        match self.joins.seats.reserve_in_room(self.seat, room_id).await {
            Err(error) if is_room_closed(&error) => Ok(None),
            Err(AdapterError::Rejected(Rejection::RoomOrphaned(_) | Rejection::RoomParked(_))) => Ok(None),
            outcome => outcome.map(Some).map_err(refusal),
        }
    }

    /// Takes a seat in the group's room. After a failure the room stays: it is open, and others may be in it already.
    async fn take_seat_with(&self, group: &Group) -> Result<Option<Found>, JoinError> {
        let mut own_seat = None;
        let find_or_create = self.find_or_create(group, &mut own_seat);
        let (room_id, _) = group.room.get_or_try_init(|| find_or_create).await?;
        if own_seat.is_some() { Ok(own_seat) } else { self.take_seat_in(room_id).await }
    }

    /// Returns the room for a group. If that is another server's new room, the search has also taken `own_seat` there.
    async fn find_or_create(
        &self,
        group: &Group,
        own_seat: &mut Option<Found>,
    ) -> Result<(RoomId, Instant), JoinError> {
        self.choice.budget.check()?;
        self.joins.local.types.check_creation(self.choice.room_type)?;
        let lock =
            if group.is_full() || self.began.elapsed() > PATIENCE { Lock::Skipped } else { self.try_lock().await };
        *own_seat = match lock {
            // The last holder may have created a room since the first search.
            Lock::Own { .. } if !group.is_full() => self.take_open_seat(Consistency::Linearizable).await?,
            Lock::Taken => self.wait_for_room(group).await?,
            Lock::Own { .. } | Lock::Skipped => None,
        };
        let room_id = match own_seat {
            Some(found) => found.room_id().clone(),
            None => self.create().await?,
        };
        Ok((room_id, Instant::now()))
    }

    async fn try_lock(&self) -> Lock {
        let local = &self.joins.local;
        let key = self.lock_key();
        match timeout(LOCK_WAIT, local.adapter.acquire_lock(&key, LOCK_TTL)).await {
            Ok(Ok(Some(token))) => Lock::Own { _guard: LockGuard { local: Arc::clone(local), key, token } },
            Ok(Ok(None)) => Lock::Taken,
            Ok(Err(_)) | Err(_) => Lock::Skipped,
        }
    }

    /// Searches until the holder has created its room, which may be full at once, or in another region.
    async fn wait_for_room(&self, group: &Group) -> Result<Option<Found>, JoinError> {
        let key = self.lock_key();
        let deadline = Instant::now() + LOCK_WAIT;
        // A search is never cancelled, because it may have taken a seat.
        while !group.is_full() && Instant::now() + SEARCH_PAUSE < deadline {
            let holder = timeout_at(deadline, self.joins.local.adapter.lock_holder(&key, Consistency::Linearizable));
            let is_held = matches!(holder.await, Ok(Ok(Some(_))));
            let found = self.take_open_seat(Consistency::Linearizable).await?;
            if found.is_some() || !is_held {
                return Ok(found);
            }
            sleep(SEARCH_PAUSE).await;
        }
        Ok(None)
    }

    async fn create(&self) -> Result<RoomId, JoinError> {
        let SeatChoice { seats, room_type, options, metadata, preferences, budget, .. } = self.choice;
        let wanted = Wanted::by_join(room_type, self.choice.options_order.apply(options), metadata);
        let room = self.joins.placement.place_with_seats(preferences, &wanted, Some(seats)).await?;
        budget.record(&room.room_id);
        Ok(room.room_id)
    }

    /// A hash, since metadata can be longer than a key.
    fn lock_key(&self) -> String {
        let wanted = json!([self.choice.room_type, self.choice.metadata]).to_string();
        format!("roomraft:new-room:{}", sha256_hex(wanted))
    }
}

impl Drop for LockGuard {
    fn drop(&mut self) {
        let adapter = Arc::clone(&self.local.adapter);
        let key = std::mem::take(&mut self.key);
        let token = self.token;
        self.local.spawn_until_stopped(async move { _ = adapter.release_lock(&key, token).await });
    }
}
