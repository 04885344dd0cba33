//! Chooses the room for a player who asks for a room type: an open one, or a new one on the best server.
//!
//! The order of preference is:
//! 1. The oldest open room on the caller's server.
//! 2. A seat held on that server for a player who lost the reservation id.
//! 3. The oldest open room on any server.
//! 4. A new room.
//!
//! Proximity routing instead tries each tier of servers, nearest first, for an open room and then a new one. The same
//! command reserves the seat, so concurrent joins cannot both get the last seat or both create a room.

use std::sync::Arc;

use imbl::OrdSet;

use super::{
    Format, Registry, Rejection,
    attributes::Scope,
    effects::{Effects, Outcome},
    limits,
    records::{Room, RoomNumber, Server},
};
use crate::model::{Metadata, NewRoom, RoomId, RoomState, RoomType, SeatId, SeatRequest, ServerId};

/// The room type, metadata filter and options of a join.
#[derive(Debug, Clone, Copy)]
pub(super) struct WantedRoom<'a> {
    pub(super) room_type: &'a RoomType,
    pub(super) metadata: &'a Metadata,
    pub(super) options: &'a str,
}

impl WantedRoom<'_> {
    fn check(self, candidates: usize) -> Result<(), Rejection> {
        limits::candidates(candidates)?;
        limits::metadata("the wanted metadata", self.metadata)?;
        limits::options(self.options)
    }
}

impl Registry {
    pub(super) fn reserve_by_type(
        &mut self,
        effects: &mut Effects,
        request: &SeatRequest,
        wanted_room: WantedRoom<'_>,
        candidates: &[ServerId],
    ) -> Outcome {
        wanted_room.check(candidates.len())?;
        let WantedRoom { room_type, metadata, .. } = wanted_room;
        if let Some(number) = self.open_room_of(&request.caller.server_id, room_type, metadata) {
            return self.take_seat(effects, number, request, false);
        }
        if self.adopt(effects, request, room_type) {
            return self.reserve_seat(effects, request);
        }
        if let Some(number) = self.open_room(room_type, metadata) {
            return self.take_seat(effects, number, request, false);
        }
        self.reserve_in_new(effects, request, wanted_room, candidates)
            .unwrap_or_else(|| Err(Rejection::NoCapacity(room_type.clone()).into()))
    }

    /// Reserves a seat, trying the nearest tier of servers first. Prefers a seat that is already held for the player.
    pub(super) fn reserve_nearest(
        &mut self,
        effects: &mut Effects,
        request: &SeatRequest,
        wanted_room: WantedRoom<'_>,
        tiers: &[Vec<ServerId>],
    ) -> Outcome {
        wanted_room.check(tiers.iter().map(Vec::len).sum())?;
        let WantedRoom { room_type, metadata, .. } = wanted_room;
        if self.adopt(effects, request, room_type) {
            return self.reserve_seat(effects, request);
        }
        let caller = &request.caller.server_id;
        for tier in tiers {
            let own = tier.contains(caller).then(|| self.open_room_of(caller, room_type, metadata)).flatten();
            let open = |server_id| self.open_room_of(server_id, room_type, metadata);
            if let Some(number) = own.or_else(|| tier.iter().filter_map(open).min()) {
                return self.take_seat(effects, number, request, false);
            }
            if let Some(outcome) = self.reserve_in_new(effects, request, wanted_room, tier) {
                return outcome;
            }
        }
        match self.open_room(room_type, metadata) {
            Some(number) => self.take_seat(effects, number, request, false),
            None => Err(Rejection::NoCapacity(room_type.clone()).into()),
        }
    }

    /// Creates a room on the first server that can run it, and reserves a seat there. Returns `None` if no server can.
    fn reserve_in_new(
        &mut self,
        effects: &mut Effects,
        request: &SeatRequest,
        wanted_room: WantedRoom<'_>,
        candidates: &[ServerId],
    ) -> Option<Outcome> {
        if self.holds_too_many(request.address_hash) {
            return Some(Err(Rejection::TooManyReservations.into()));
        }
        let server = Arc::clone(self.first_fit(wanted_room.room_type, candidates)?);
        let number = self.make_room(effects, &server, &new_room(&server, wanted_room));
        let number = number.inspect(|number| self.set_unused(effects, *number, true));
        Some(number.map_err(Into::into).and_then(|number| self.take_seat(effects, number, request, true)))
    }

    /// Gives the player a seat that is held for the player's IP address. Searches the calling server's rooms of
    /// `room_type`, and returns whether a seat was found.
    fn adopt(&mut self, effects: &mut Effects, request: &SeatRequest, room_type: &RoomType) -> bool {
        self.held_room_of(request, room_type).is_some_and(|number| self.adopt_in(effects, request, number))
    }

    /// Returns the oldest open room of `room_type` that has the attributes in `wanted`.
    pub(super) fn open_room(&self, room_type: &RoomType, wanted: &Metadata) -> Option<RoomNumber> {
        self.oldest_with(&self.types.get(room_type)?.open, Scope { room_type, owner: None }, wanted)
    }

    pub(super) fn open_room_of(
        &self,
        server_id: &ServerId,
        room_type: &RoomType,
        wanted: &Metadata,
    ) -> Option<RoomNumber> {
        let open = self.servers.get(server_id)?.open.get(room_type)?;
        self.oldest_with(open, Scope { room_type, owner: Some(server_id) }, wanted)
    }

    fn oldest_with(&self, open: &OrdSet<RoomNumber>, scope: Scope<'_>, wanted: &Metadata) -> Option<RoomNumber> {
        if wanted.is_empty() {
            return open.get_min().copied();
        }
        let contains =
            if self.format >= Format::Sixth { Metadata::contains_all } else { Metadata::contains_all_verbatim };
        let has_wanted =
            |number| self.rooms.get(&number).is_some_and(|room| contains(&room.registration.metadata, wanted));
        self.attributes.oldest(scope, wanted, |number| open.contains(&number) && has_wanted(number))
    }

    /// Searches the calling server's rooms of `room_type` for one that holds a seat for the player's IP address.
    fn held_room_of(&self, request: &SeatRequest, room_type: &RoomType) -> Option<RoomNumber> {
        if !self.is_known_by_address(request.address_hash) {
            return None;
        }
        let is_own = |room: &&Room| room.registration.server_id.as_ref() == Some(&request.caller.server_id);
        self.held_for(request.address_hash, room_type).map(|(room, _)| room).find(is_own).map(|room| room.number)
    }

    /// Lists the seats that rooms of a type hold for an address, oldest room first.
    pub(crate) fn seats_held_for(&self, address_hash: u64, room_type: &RoomType) -> Vec<(RoomId, SeatId)> {
        let seats = self.held_for(address_hash, room_type);
        seats.map(|(room, seat_id)| (room.registration.room_id.clone(), seat_id)).collect()
    }

    fn held_for(&self, address_hash: u64, room_type: &RoomType) -> impl Iterator<Item = (&Room, SeatId)> {
        let first = (address_hash, 0, SeatId(0));
        let last = (address_hash, u64::MAX, SeatId(u128::MAX));
        self.held_by_address.range(first..=last).filter_map(move |(_, number, seat_id)| {
            let room = self.rooms.get(number).filter(|room| room.registration.room_type == *room_type)?;
            Some((&**room, *seat_id))
        })
    }

    fn first_fit(&self, room_type: &RoomType, candidates: &[ServerId]) -> Option<&Arc<Server>> {
        let fits = |server: &&Arc<Server>| {
            server.is_online() && server.has_capacity_left() && server.registration.room_types.contains_key(room_type)
        };
        candidates.iter().filter_map(|candidate| self.servers.get(candidate)).find(fits)
    }
}

/// Builds a new room from the server's settings for the room type and the requested attributes.
fn new_room(server: &Server, wanted_room: WantedRoom<'_>) -> NewRoom {
    let WantedRoom { room_type, metadata: wanted, options } = wanted_room;
    let mut spec = server.registration.room_types.get(room_type).cloned().unwrap_or_default();
    if !wanted.is_empty() {
        let own = spec.metadata.entries().iter();
        spec.metadata = own.chain(wanted.entries()).map(|(k, v)| (k.clone(), v.clone())).collect();
    }
    NewRoom { options: options.to_owned(), ..NewRoom::new(room_type.clone(), spec) }
}

impl Room {
    /// Returns why the room cannot accept a new player, or `None` if it can.
    pub(super) fn refusal(&self) -> Option<Rejection> {
        let registration = &self.registration;
        let room_id = || registration.room_id.clone();
        match registration.state {
            RoomState::Orphaned => Some(Rejection::RoomOrphaned(room_id())),
            RoomState::Parked if registration.is_locked && registration.is_asleep() => {
                Some(Rejection::RoomLocked(room_id()))
            }
            RoomState::Parked => Some(Rejection::RoomParked(room_id())),
            RoomState::Creating | RoomState::Live if registration.is_locked => Some(Rejection::RoomLocked(room_id())),
            RoomState::Creating | RoomState::Live if !registration.has_space() => Some(Rejection::RoomFull(room_id())),
            RoomState::Creating | RoomState::Live => None,
        }
    }
}
