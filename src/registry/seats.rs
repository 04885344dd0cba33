//! Operations on seats: reserve, confirm and free. Player counts are derived from seats.

use super::{
    Format, Registry, Rejection, Reply,
    effects::{Effects, Outcome, Refusal},
    limits,
    placement::WantedRoom,
    records::{Room, RoomNumber},
};
use crate::model::{
    Epoch, EventKind, EventPayload, RoomId, Seat, SeatConfirmation, SeatGrant, SeatId, SeatRelease, SeatRequest,
    SeatState, SeatTarget, ServerEpoch,
    encoding::address_hash::{both_forms, presents_reservation},
};

/// Maximum unused reservations per IP address.
pub(crate) const HELD_BY_ADDRESS_MAX: usize = 32;

impl Registry {
    pub(super) fn reserve_seat(&mut self, effects: &mut Effects, request: &SeatRequest) -> Outcome {
        limits::hold(request.hold_ms)?;
        self.registered_server(&request.caller)?;
        if let Some(number) = self.seat_rooms.get(&request.seat_id) {
            return self.reserve_again(effects, *number, request);
        }
        match &request.target {
            SeatTarget::Room(room_id) => self.reserve_in_room(effects, request, room_id),
            SeatTarget::Type { room_type, metadata, candidates, options } => {
                let wanted_room = WantedRoom { room_type, metadata, options };
                self.reserve_by_type(effects, request, wanted_room, candidates)
            }
            SeatTarget::Nearest { room_type, metadata, tiers, options } => {
                let wanted_room = WantedRoom { room_type, metadata, options };
                self.reserve_nearest(effects, request, wanted_room, tiers)
            }
        }
    }

    fn reserve_again(&mut self, effects: &mut Effects, number: RoomNumber, request: &SeatRequest) -> Outcome {
        let grant = self.seat_grant(number, request.seat_id, false);
        let Some(SeatGrant { seat, room, .. }) = grant.filter(|grant| grant.seat.player_id == request.player_id) else {
            return Err(Rejection::Invalid("the seat id is another player's: choose a random one".to_owned()).into());
        };
        let moved = room.server_id.as_ref() != Some(&request.caller.server_id);
        if moved && seat.state == SeatState::Away && seat.token == Some(request.token) {
            // The room moved before admitting the player. Hold the seat, so that the player can join on the new server.
            if let Some(room) = self.rooms.get(&number) {
                announce_player(effects, room, &seat, EventKind::PlayerLeft);
            }
            let deadline_ms = effects.now_ms.saturating_add(request.hold_ms);
            self.put_seat(effects, number, Seat { token: None, state: SeatState::Held, deadline_ms, ..seat });
        }
        self.seat_reply(number, request.seat_id, false)
    }

    fn reserve_in_room(&mut self, effects: &mut Effects, request: &SeatRequest, room_id: &RoomId) -> Outcome {
        let Some(room) = self.room_record(room_id) else {
            return Err(Rejection::RoomUnknown(room_id.clone()).into());
        };
        let number = room.number;
        if room.registration.server_id.as_ref().is_some_and(|owner| self.is_gone(owner)) {
            return Err(Rejection::RoomOrphaned(room_id.clone()).into());
        }
        self.wake_for_seat(effects, number, &request.caller);
        match self.rooms.get(&number).and_then(|room| room.refusal()) {
            None => self.take_seat(effects, number, request, false),
            Some(Rejection::RoomFull(_) | Rejection::RoomLocked(_)) if self.adopt_in(effects, request, number) => {
                self.seat_reply(number, request.seat_id, false)
            }
            Some(rejection) => Err(rejection.into()),
        }
    }

    /// Takes a seat in a room, which must not be full.
    pub(super) fn take_seat(
        &mut self,
        effects: &mut Effects,
        number: RoomNumber,
        request: &SeatRequest,
        created: bool,
    ) -> Outcome {
        let owner = self.rooms.get(&number).and_then(|room| room.registration.server_id.as_ref());
        // Always hold a seat that matchmaking reserves, even in a local room. The calling server runs the queue, but
        // the player may be connected to another server.
        let is_in_match = self.format >= Format::Sixth && request.seat_id.team().is_some();
        let local = owner == Some(&request.caller.server_id) && !is_in_match;
        if !local && !created && self.holds_too_many(request.address_hash) {
            return Err(Rejection::TooManyReservations.into());
        }
        let seat = Seat {
            seat_id: request.seat_id,
            player_id: request.player_id.clone(),
            token: local.then_some(request.token),
            state: if local { SeatState::Joined } else { SeatState::Held },
            deadline_ms: if local { 0 } else { effects.now_ms.saturating_add(request.hold_ms) },
            address_hash: request.address_hash,
        };
        self.put_seat(effects, number, seat.clone());
        let room = self.rooms.get(&number).ok_or(Refusal::Fenced(Epoch(0)))?;
        if local {
            announce_player(effects, room, &seat, EventKind::PlayerJoined);
        }
        Ok(Reply::Seat(Box::new(SeatGrant { seat, room: room.registration.clone(), created })))
    }

    /// Gives the player a seat that this room holds for the player's IP address. Returns `false` if there is no such
    /// seat or the calling server does not own the room.
    pub(super) fn adopt_in(&mut self, effects: &mut Effects, request: &SeatRequest, number: RoomNumber) -> bool {
        let owner = self.rooms.get(&number).and_then(|room| room.registration.server_id.as_ref());
        if owner != Some(&request.caller.server_id) || !self.is_known_by_address(request.address_hash) {
            return false;
        }
        let first = (request.address_hash, number, SeatId(0));
        let last = (request.address_hash, number, SeatId(u128::MAX));
        let held = self.held_by_address.range(first..=last).next().copied();
        let Some((_, _, held_id)) = held else { return false };
        self.remove_seat(effects, number, held_id);
        self.take_seat(effects, number, request, false).is_ok()
    }

    /// Whether a held seat may be matched to this player by IP address. A client with an odd `address_hash` identifies
    /// its seat by reservation id, so the address is not matched. An odd hash is used only to enforce
    /// [`HELD_BY_ADDRESS_MAX`].
    pub(super) fn is_known_by_address(&self, address_hash: u64) -> bool {
        address_hash != 0 && (self.format < Format::Second || !presents_reservation(address_hash))
    }

    /// Whether an IP address has reached its limit of unused reservations.
    pub(super) fn holds_too_many(&self, address_hash: u64) -> bool {
        if self.format < Format::Second || address_hash == 0 {
            return false;
        }
        let [even, odd] = both_forms(address_hash);
        let first = (even, 0, SeatId(0));
        let last = (odd, u64::MAX, SeatId(u128::MAX));
        self.held_by_address.range(first..=last).take(HELD_BY_ADDRESS_MAX).count() == HELD_BY_ADDRESS_MAX
    }

    pub(super) fn confirm_seat(&mut self, effects: &mut Effects, confirmation: &SeatConfirmation) -> Outcome {
        let number = self.owned_room(&confirmation.room)?;
        let room_id = &confirmation.room.room_id;
        let seat = self.rooms.get(&number).and_then(|room| room.seats.get(&confirmation.seat_id));
        let present = seat.filter(|seat| seat.state == SeatState::Joined || seat.deadline_ms > effects.now_ms);
        let Some(seat) = present.cloned() else { return Err(Rejection::SeatUnknown(room_id.clone()).into()) };
        let joined =
            Seat { token: Some(confirmation.token), state: SeatState::Joined, deadline_ms: 0, ..Seat::clone(&seat) };
        match seat.state {
            SeatState::Held => {
                self.put_seat(effects, number, joined);
                if let Some(room) = self.rooms.get(&number) {
                    announce_player(effects, room, &seat, EventKind::PlayerJoined);
                }
            }
            _ if seat.token != Some(confirmation.token) => {
                return Err(Rejection::TokenMismatch(room_id.clone()).into());
            }
            SeatState::Away => self.put_seat(effects, number, joined),
            SeatState::Joined => {}
        }
        self.seat_reply(number, confirmation.seat_id, false)
    }

    /// Gives a player's seat another token, and marks it as joined. Replies with the seat as it was.
    pub(super) fn replace_token(&mut self, effects: &mut Effects, new: &SeatConfirmation) -> Outcome {
        if self.format < Format::Eleventh {
            return Err(Rejection::Invalid("this needs data format 11".to_owned()).into());
        }
        let number = self.owned_room(&new.room)?;
        let before = self.seat_grant(number, new.seat_id, false).filter(|grant| grant.seat.state != SeatState::Held);
        let before = before.ok_or_else(|| Rejection::SeatUnknown(new.room.room_id.clone()))?;
        let seat = Seat { token: Some(new.token), state: SeatState::Joined, deadline_ms: 0, ..before.seat.clone() };
        self.put_seat(effects, number, seat);
        Ok(Reply::Seat(Box::new(before)))
    }

    pub(super) fn release_seats(
        &mut self,
        effects: &mut Effects,
        server: &ServerEpoch,
        releases: &[SeatRelease],
    ) -> Outcome {
        limits::releases(releases.len())?;
        self.registered_server(server)?;
        for release in releases {
            self.release_seat(effects, server, release);
        }
        Ok(Reply::Done)
    }

    fn release_seat(&mut self, effects: &mut Effects, server: &ServerEpoch, release: &SeatRelease) {
        let Some(room) = self.room_record(&release.room_id) else { return };
        if room.registration.server_id.as_ref() != Some(&server.server_id) {
            return;
        }
        let number = room.number;
        let Some(seat) = room.seats.get(&release.seat_id).cloned() else { return };
        if release.away_ms == 0 {
            self.free_seat(effects, number, release.seat_id);
        } else if seat.state == SeatState::Joined {
            let deadline_ms = effects.now_ms.saturating_add(release.away_ms);
            self.put_seat(effects, number, Seat { state: SeatState::Away, deadline_ms, ..Seat::clone(&seat) });
        }
    }

    /// Frees a seat, and publishes `PlayerLeft` if it was joined or away.
    pub(super) fn free_seat(&mut self, effects: &mut Effects, number: RoomNumber, seat_id: SeatId) {
        let Some(room) = self.rooms.get(&number) else { return };
        let Some(seat) = room.seats.get(&seat_id) else { return };
        if seat.state != SeatState::Held {
            announce_player(effects, room, seat, EventKind::PlayerLeft);
        }
        self.remove_seat(effects, number, seat_id);
        self.shrink_room(effects, number);
    }

    fn seat_reply(&self, number: RoomNumber, seat_id: SeatId, created: bool) -> Outcome {
        let grant = self.seat_grant(number, seat_id, created);
        grant.map(|grant| Reply::Seat(Box::new(grant))).ok_or(Refusal::Fenced(Epoch(0)))
    }

    fn seat_grant(&self, number: RoomNumber, seat_id: SeatId, created: bool) -> Option<SeatGrant> {
        let room = self.rooms.get(&number)?;
        let seat = Seat::clone(room.seats.get(&seat_id)?);
        Some(SeatGrant { seat, room: room.registration.clone(), created })
    }
}

fn announce_player(effects: &mut Effects, room: &Room, seat: &Seat, kind: EventKind) {
    let registration = &room.registration;
    let payload = EventPayload::Player(seat.player_id.clone());
    effects.room_event(kind, registration.server_id.as_ref(), &registration.room_id, payload);
}
