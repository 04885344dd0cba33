//! Rooms that could not be restored.
//!
//! A claim of a room without an owner counts as an attempt until the room runs. A server that cannot restore it parks it
//! with the reason; one that ends meanwhile, perhaps by this very room, leaves the attempt behind. Each registration of
//! a server may try once, and after [`ATTEMPTS_MAX`] attempts only a newer release of the game may, or an operator
//! clears the failure. So no such room is lost, and none goes round and takes one server after another with it.
//!
//! The same holds for a room that a server could restore, but not run: it gives the room up after it has tried often enough,
//! so no other server of this release tries.

use super::{
    Format, Registry, Rejection, Reply,
    effects::{Effects, Outcome},
    limits,
    records::{Room, RoomNumber, Server},
};
use crate::model::{
    Epoch, EventKind, EventPayload, RoomEpoch, RoomFailure, RoomId, RoomRegistration, RoomState, Seat, SeatState,
    ServerRegistration,
};

/// How often a room may be claimed in vain before only a newer release may try.
pub(crate) const ATTEMPTS_MAX: u32 = 3;
/// The least time, in milliseconds, for which the players of such a room keep their seats: first somebody has to repair or
/// take back what is at fault.
pub(crate) const SEATS_KEPT_MS: u64 = 3_600_000;
/// The same once such a room runs again: by then nobody asks for it all the time any more.
pub(crate) const REPAIRED_GRACE_MS: u64 = 600_000;

impl Registry {
    /// An owner gives up a room that it could not restore.
    pub(super) fn park_failed_room(&mut self, effects: &mut Effects, room: &RoomEpoch, reason: &str) -> Outcome {
        let number = self.owned_room(room)?;
        if self.rooms.get(&number).is_none_or(|room| room.snapshot.is_none()) {
            return Err(Rejection::SnapshotMissing(room.room_id.clone()).into());
        }
        if self.format >= Format::Fifth {
            self.settle_seats(effects, number, SEATS_KEPT_MS);
            self.give_time_to_return(effects, number, SEATS_KEPT_MS);
        } else {
            self.settle_seats(effects, number, 0);
        }
        let (now_ms, reason) = (effects.now_ms, limits::reason(reason));
        let owner = self.rooms.get(&number).and_then(|room| room.registration.server_id.clone());
        self.change_room(effects, number, |room| {
            room.registration.failure.get_or_insert_default().reason.clone_from(&reason);
            room.leave_owner(RoomState::Parked, now_ms);
        });
        effects.room_event(EventKind::RoomUpdated, owner.as_ref(), &room.room_id, EventPayload::Reason(reason));
        Ok(Reply::Done)
    }

    /// An owner gives up a room that it could restore, but not run: other servers of this release could not either.
    pub(super) fn give_up_room(&mut self, effects: &mut Effects, room: &RoomEpoch, reason: &str) -> Outcome {
        let number = self.owned_room(room)?;
        let owner = self.rooms.get(&number).and_then(|room| room.registration.server_id.as_ref());
        let owner = owner.and_then(|owner| self.servers.get(owner)).cloned();
        let parked = self.park_failed_room(effects, room, reason)?;
        self.change_room(effects, number, |room| {
            if let Some((failure, owner)) = room.registration.failure.as_mut().zip(owner) {
                failure.attempts = ATTEMPTS_MAX;
                failure.release = release_of(&owner.registration);
                failure.tried = vec![owner.registration.epoch];
            }
        });
        Ok(parked)
    }

    /// A room that could not be restored runs again: from now on its players have some time to come back.
    pub(super) fn welcome_back(&mut self, effects: &mut Effects, number: RoomNumber) {
        let failure = self.rooms.get(&number).and_then(|room| room.registration.failure.as_ref());
        if self.format >= Format::Fifth && failure.is_some_and(RoomFailure::has_reason) {
            self.give_time_to_return(effects, number, REPAIRED_GRACE_MS);
        }
    }

    /// Keeps the seats of those who are away for the room's grace time from now on, and at least `at_least_ms`.
    fn give_time_to_return(&mut self, effects: &mut Effects, number: RoomNumber, at_least_ms: u64) {
        let Some(room) = self.rooms.get(&number) else { return };
        let deadline_ms = effects.now_ms.saturating_add(room.grace_ms.max(at_least_ms));
        for seat in room.seats.clone().values().filter(|seat| seat.state == SeatState::Away) {
            self.put_seat(effects, number, Seat { deadline_ms, ..Seat::clone(seat) });
        }
    }

    /// Forgets the failed attempts, so that every server may try again. The reason stays until the room runs: so it does not
    /// expire meanwhile, and its players get time to come back.
    pub(super) fn clear_failure(&mut self, effects: &mut Effects, room_id: &RoomId) -> Outcome {
        let number = self.room_number(room_id).ok_or_else(|| Rejection::RoomUnknown(room_id.clone()))?;
        if self.rooms.get(&number).is_some_and(|room| room.registration.failure.is_some()) {
            let keeps_reason = self.format >= Format::Fifth;
            self.change_room(effects, number, |room| {
                let before = room.registration.failure.take().filter(|_| keeps_reason);
                room.registration.failure =
                    before.map(|failure| RoomFailure { reason: failure.reason, ..RoomFailure::default() });
            });
            effects.room_event(EventKind::RoomUpdated, None, room_id, EventPayload::None);
        }
        Ok(Reply::Done)
    }

    pub(super) fn may_try(&self, server: &Server, number: RoomNumber) -> bool {
        self.rooms.get(&number).is_none_or(|room| may_restore(&server.registration, &room.registration))
    }
}

/// Whether a server may try to restore a room.
pub(crate) fn may_restore(server: &ServerRegistration, room: &RoomRegistration) -> bool {
    room.failure.as_ref().is_none_or(|failure| may_try(failure, release_of(server), server.epoch))
}

/// Whether a server of this release, with this registration, may try to restore a room that has failed.
pub(crate) fn may_try(failure: &RoomFailure, release: u64, registration: Epoch) -> bool {
    release > failure.release || (failure.attempts < ATTEMPTS_MAX && !failure.tried.contains(&registration))
}

impl Room {
    /// Counts an attempt of a server to restore this room; it ends when the room runs.
    pub(super) fn begin_attempt(&mut self, server: &Server) {
        let release = release_of(&server.registration);
        let failure = self.registration.failure.get_or_insert_default();
        if release > failure.release && failure.attempts >= ATTEMPTS_MAX {
            *failure = RoomFailure { reason: std::mem::take(&mut failure.reason), ..RoomFailure::default() };
        }
        failure.attempts += 1;
        failure.release = failure.release.max(release);
        failure.tried.push(server.registration.epoch);
    }

    /// The newest release that has tried in vain, once only a newer one may try.
    pub(super) fn needs_newer_than(&self) -> Option<u64> {
        let failure = self.registration.failure.as_ref()?;
        (failure.attempts >= ATTEMPTS_MAX).then_some(failure.release)
    }
}

/// The release of the game that a server runs, from its attributes; 0 if it does not say.
fn release_of(server: &ServerRegistration) -> u64 {
    server.metadata.entries().get("release").and_then(serde_json::Value::as_u64).unwrap_or(0)
}
