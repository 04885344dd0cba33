//! Ownership of rooms: how it is lost, and how it is claimed.

use std::sync::Arc;

use imbl::OrdSet;

use super::{
    Format, Registry, Rejection, Reply,
    effects::{Effects, Outcome},
    limits::{self, CLAIMED_ROOMS_MAX},
    offers::MOVE_GRACE_MS,
    records::{Room, RoomNumber, RoomsOfType, Server},
};
use crate::model::{
    Epoch, EventKind, EventPayload, MigrationStage, OrphanClaim, RoomClaim, RoomMigration, RoomRegistration, RoomState,
    RoomType, Seat, SeatState, ServerId,
};

/// Time in milliseconds after which a server may claim an ownerless room even if that exceeds its fair share. The delay
/// lets the other servers claim their shares first.
pub(crate) const SHARE_MS: u64 = 1000;

/// Minimum time that seats are kept while their room waits for its next owner and its restore, in milliseconds.
pub(crate) const OWNERLESS_SEATS_MS: u64 = 600_000;

/// Maximum number of rooms to scan in each list of ownerless rooms, when looking for one that a server may restore.
pub(crate) const PASSED_OVER_MAX: usize = 1000;

/// Selects a list of ownerless rooms, as pairs of sort key and room number.
type Waiting = fn(&RoomsOfType) -> &OrdSet<(u64, RoomNumber)>;

/// The lists of rooms without an owner, in the order in which they are claimed.
const WAITING: [Waiting; 3] = [|of_type| &of_type.orphaned, |of_type| &of_type.parked, |of_type| &of_type.failed];

impl Registry {
    pub(super) fn claim_room(&mut self, effects: &mut Effects, claim: &RoomClaim) -> Outcome {
        let room_id = &claim.room.room_id;
        let Some(room) = self.room_record(room_id) else {
            return Err(Rejection::RoomUnknown(room_id.clone()).into());
        };
        let number = room.number;
        let registration = &room.registration;
        let claimant_id = &claim.claimant.server_id;
        let own = registration.server_id.as_ref() == Some(claimant_id);
        // Skip the capacity check for an owned or offered room, which already counts against the claimant's capacity.
        let offered = room.offer().is_some_and(|offer| offer.to == *claimant_id);
        let claimant = if own || offered {
            self.registered_server(&claim.claimant)?
        } else {
            self.server_with_capacity(&claim.claimant)?
        };
        if registration.epoch != claim.room.epoch || (registration.server_id.is_some() && !own && !offered) {
            return Err(Rejection::RoomOwned(room_id.clone()).into());
        }
        let claimant = Arc::clone(claimant);
        if !own && !offered && !self.may_try(&claimant, number) {
            let reason = registration.failure.as_ref().map_or_default(|failure| failure.reason.clone());
            return Err(Rejection::RoomFailed { room_id: room_id.clone(), reason }.into());
        }
        if offered {
            self.settle_seats(effects, number, MOVE_GRACE_MS);
        }
        self.take_over(effects, number, &claimant);
        self.room_reply(number)
    }

    pub(super) fn claim_orphans(&mut self, effects: &mut Effects, claim: &OrphanClaim) -> Outcome {
        limits::claimed_types(claim.room_types.len())?;
        let claimant = Arc::clone(self.registered_server(&claim.claimant)?);
        for room_type in &claim.room_types {
            self.dispose_of_lost(effects, room_type);
        }
        if !claimant.is_online() {
            return Ok(Reply::Rooms(Vec::new()));
        }
        let limit =
            usize::try_from(claimant.rooms_left().min(claim.limit)).unwrap_or(usize::MAX).min(CLAIMED_ROOMS_MAX);
        let share = self.fair_share(&claimant, &claim.room_types);
        let mut taken = Vec::new();
        for waiting in WAITING {
            while taken.len() < limit {
                let Some((since, number)) = self.next_claimable(&claimant, &claim.room_types, waiting) else { break };
                let beyond_share = since.saturating_add(SHARE_MS) <= effects.now_ms;
                let failed = self.rooms.get(&number).is_some_and(|room| room.needs_newer_than().is_some());
                if taken.len() >= share && !beyond_share && !failed {
                    break;
                }
                self.take_over(effects, number, &claimant);
                taken.push(number);
            }
        }
        let record = |number: RoomNumber| self.rooms.get(&number).map(|room| room.registration.clone());
        Ok(Reply::Rooms(taken.into_iter().filter_map(record).collect()))
    }

    /// Whether `ClaimOrphans` from this server would claim a room, or dispose of one that cannot be restored.
    pub fn has_work_for(&self, server_id: &ServerId, room_types: &[RoomType]) -> bool {
        let of_types = || room_types.iter().filter_map(|room_type| self.types.get(room_type));
        let Some(server) = self.servers.get(server_id) else { return false };
        let can_claim = || WAITING.iter().any(|waiting| self.next_claimable(server, room_types, *waiting).is_some());
        of_types().any(|of_type| !of_type.lost.is_empty()) || can_claim()
    }

    /// Returns the sort key and number of the first room in the `waiting` list that `server` may claim.
    fn next_claimable(&self, server: &Server, room_types: &[RoomType], waiting: Waiting) -> Option<(u64, RoomNumber)> {
        let may_try = |entry: &&(u64, RoomNumber)| self.may_try(server, entry.1);
        let of_type = |room_type| waiting(self.types.get(room_type)?).iter().take(PASSED_OVER_MAX).find(may_try);
        room_types.iter().filter_map(of_type).min().copied()
    }

    /// Returns how many ownerless rooms the claimant may take, so that eligible servers end up evenly loaded.
    fn fair_share(&self, claimant: &Server, room_types: &[RoomType]) -> usize {
        let ownerless =
            |room_type| self.types.get(room_type).map_or(0, |of_type| of_type.orphaned.len() + of_type.parked.len());
        let ownerless: usize = room_types.iter().map(ownerless).sum();
        if ownerless == 0 {
            return 0;
        }
        let is_suited = |server: &&Arc<Server>| {
            server.registration.server_id == claimant.registration.server_id
                || room_types.iter().any(|room_type| server.registration.room_types.contains_key(room_type))
        };
        let eligible = self.servers.values().filter(|server| server.is_online() && server.has_capacity_left());
        let mut servers = 0_usize;
        let mut rooms = ownerless;
        for server in eligible.filter(is_suited) {
            servers += 1;
            rooms += server.rooms.len();
        }
        rooms.div_ceil(servers.max(1)).saturating_sub(claimant.rooms.len())
    }

    /// Disposes of orphaned rooms that were live and have no snapshot: they cannot be restored.
    fn dispose_of_lost(&mut self, effects: &mut Effects, room_type: &RoomType) {
        let Some(lost) = self.types.get(room_type).map(|of_type| of_type.lost.clone()) else { return };
        for (_, number) in &lost {
            if !effects.has_budget() {
                return;
            }
            effects.spend(1 + self.rooms.get(number).map_or(0, |room| room.seats.len()));
            self.dispose_room(effects, *number, "its server was lost and it has no snapshot");
        }
    }

    /// Marks a room as orphaned after its server was lost, so that another server can claim it.
    pub(super) fn orphan_room(&mut self, effects: &mut Effects, number: RoomNumber) {
        // Keep the seats, so that players can reconnect once another server owns the room.
        let at_least_ms = if self.format >= Format::Fourth { MOVE_GRACE_MS } else { 0 };
        self.keep_seats_for_next_owner(effects, number, at_least_ms);
        let now_ms = effects.now_ms;
        self.change_room(effects, number, |room| room.leave_owner(RoomState::Orphaned, now_ms));
        self.record_lost_owner(effects, number);
    }

    /// Parks an orphaned room that no server has claimed. The room is kept until its snapshot expires, if ever.
    pub(super) fn park_room(&mut self, effects: &mut Effects, number: RoomNumber) {
        let now_ms = effects.now_ms;
        self.change_room(effects, number, |room| room.leave_owner(RoomState::Parked, now_ms));
        if let Some(room) = self.rooms.get(&number) {
            let room_id = &room.registration.room_id;
            effects.room_event(EventKind::RoomUpdated, None, room_id, EventPayload::None);
        }
    }

    /// Keeps the seats of a room that loses its owner. Their grace period starts when the room runs again. Before format
    /// 8 it starts now, and lasts for at least `legacy_ms`.
    pub(super) fn keep_seats_for_next_owner(&mut self, effects: &mut Effects, number: RoomNumber, legacy_ms: u64) {
        if self.format < Format::Eighth {
            return self.settle_seats(effects, number, legacy_ms);
        }
        // Owners that never run the room must not keep the seats for ever.
        if self.rooms.get(&number).is_some_and(|room| room.registration.failure.is_none()) {
            self.give_time_to_return(effects, number, OWNERLESS_SEATS_MS);
        }
        self.settle_seats(effects, number, OWNERLESS_SEATS_MS);
    }

    /// Marks joined players as away when a room loses its owner. Seats are kept for the room's grace period or
    /// `at_least_ms`, whichever is longer, and are freed immediately if both are 0.
    pub(super) fn settle_seats(&mut self, effects: &mut Effects, number: RoomNumber, at_least_ms: u64) {
        let Some(room) = self.rooms.get(&number) else { return };
        let grace_ms = room.grace_ms.max(at_least_ms);
        for seat in room.seats.clone().values().filter(|seat| !seat.has_deadline()) {
            if grace_ms == 0 {
                self.free_seat(effects, number, seat.seat_id);
            } else {
                let deadline_ms = effects.now_ms.saturating_add(grace_ms);
                let away = Seat { state: SeatState::Away, deadline_ms, ..Seat::clone(seat) };
                self.put_seat(effects, number, away);
            }
        }
    }

    pub(super) fn take_over(&mut self, effects: &mut Effects, number: RoomNumber, claimant: &Server) {
        let index = effects.index;
        let now_ms = effects.now_ms;
        let new_owner = &claimant.registration.server_id;
        let mut from_server = None;
        let was_asleep = self.rooms.get(&number).is_some_and(|room| room.registration.is_asleep());
        let takes_settings = self.format >= Format::Eighth;
        let counts_attempts = self.format >= Format::Second;
        self.change_room(effects, number, |room| {
            if counts_attempts && room.registration.server_id.is_none() {
                room.begin_attempt(claimant);
            }
            room.expire_probation(now_ms);
            // A woken room does not report its first use.
            room.details.is_unused &= !was_asleep;
            let claimed = room.offer().filter(|offer| offer.to == *new_owner).and_then(migration_once_claimed);
            let last_server = room.last_server.take();
            let registration = &mut room.registration;
            from_server = registration.server_id.replace(new_owner.clone()).or(last_server);
            registration.server_address = claimant.registration.player_address();
            registration.epoch = Epoch(index);
            registration.state = if room.lived { RoomState::Live } else { RoomState::Creating };
            registration.updated_at = now_ms;
            registration.migration = claimed;
            room.ownerless_since = 0;
            if takes_settings {
                room.take_settings_of(claimant);
            }
        });
        if !was_asleep
            && from_server.as_ref() != Some(new_owner)
            && let Some(RoomRegistration { room_id, .. }) = self.rooms.get(&number).map(|room| &room.registration)
        {
            let payload = EventPayload::Migrated { from_server, to_server: new_owner.clone() };
            effects.room_event(EventKind::RoomMigrated, Some(new_owner), room_id, payload);
        }
    }
}

/// Returns the migration state to record after a server claims an offered room. Returns `None` if the former owner took
/// the room back, because no other server then waits for the room to go live.
fn migration_once_claimed(offer: &RoomMigration) -> Option<RoomMigration> {
    let arriving = RoomMigration { stage: MigrationStage::Claimed, deadline_ms: 0, ..offer.clone() };
    (offer.stage == MigrationStage::Offered).then_some(arriving)
}

impl Room {
    /// Marks the room as orphaned or parked. Keeps the epoch, which the next claim must match.
    pub(super) fn leave_owner(&mut self, state: RoomState, now_ms: u64) {
        let registration = &mut self.registration;
        if let Some(owner) = registration.server_id.take() {
            self.last_server = Some(owner);
        }
        registration.server_address = String::new();
        registration.migration = None;
        registration.state = state;
        registration.updated_at = now_ms;
        self.ownerless_since = now_ms;
    }
}
