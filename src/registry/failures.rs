//! Rooms that could not be restored.
//!
//! Claiming an ownerless room counts as a restore attempt, and the count is cleared once the room runs. A server that
//! cannot restore the room parks it with the reason. If the server crashes instead, the attempt still counts; if
//! it stops gracefully, it does not. Each server registration gets one attempt.
//! After [`ATTEMPTS_MAX`] attempts, only a newer release of the game may try,
//! until an operator or the end of a pause (see `retries`) clears the attempts.
//!
//! A room that is restored but keeps failing while it runs is handled similarly: its owner gives up on it, and no other
//! server of the same release tries it during a long pause.

use std::ops::RangeInclusive;

use super::{
    Format, Registry, Rejection, Reply,
    effects::{Effects, Outcome, Refusal},
    limits,
    offers::MOVE_GRACE_MS,
    records::{Room, RoomNumber, Server},
    retries::{GIVEN_UP_PAUSES_MS, RESTORE_PAUSES_MS},
};
use crate::model::{
    Epoch, EventKind, EventPayload, RoomEpoch, RoomFailure, RoomId, RoomRegistration, RoomState, Seat, SeatState,
    ServerRegistration, ServerStatus,
};

/// Failed restore attempts after which only a newer release may claim the room.
pub(crate) const ATTEMPTS_MAX: u32 = 3;
/// Minimum time that seats in a failed room are kept, in milliseconds. Long enough for a fix or a rollback.
pub(crate) const SEATS_KEPT_MS: u64 = 3_600_000;
/// Minimum time that seats are kept after a failed room runs again, in milliseconds. Clients no longer retry
/// automatically at that point, so players need time to come back by themselves.
pub(crate) const REPAIRED_GRACE_MS: u64 = 600_000;

impl Registry {
    /// Parks a room that its owner could not restore.
    pub(super) fn park_failed_room(&mut self, effects: &mut Effects, room: &RoomEpoch, reason: &str) -> Outcome {
        let number = self.saved_room(room)?;
        self.park_with_reason(effects, number, reason, RESTORE_PAUSES_MS);
        Ok(Reply::Done)
    }

    /// Parks a room that keeps failing while it runs, and blocks further attempts by the owner's release.
    pub(super) fn give_up_room(&mut self, effects: &mut Effects, room: &RoomEpoch, reason: &str) -> Outcome {
        let number = self.saved_room(room)?;
        self.park_with_reason(effects, number, reason, GIVEN_UP_PAUSES_MS);
        self.use_up_attempts(effects, number);
        Ok(Reply::Done)
    }

    /// Removes a room without claiming it, so that none of its code runs.
    pub(super) fn dispose_ownerless(&mut self, effects: &mut Effects, room: &RoomEpoch, reason: &str) -> Outcome {
        let Some(record) = self.room_record(&room.room_id) else { return Ok(Reply::Done) };
        if record.registration.server_id.is_some() || record.registration.epoch != room.epoch {
            return Err(Rejection::RoomOwned(room.room_id.clone()).into());
        }
        self.dispose_room(effects, record.number, reason);
        Ok(Reply::Done)
    }

    /// Like `owned_room`, but the room must have a snapshot.
    pub(super) fn saved_room(&self, room: &RoomEpoch) -> Result<RoomNumber, Refusal> {
        let number = self.owned_room(room)?;
        let is_saved = self.rooms.get(&number).is_some_and(|room| room.snapshot.is_some());
        if is_saved { Ok(number) } else { Err(Rejection::SnapshotMissing(room.room_id.clone()).into()) }
    }

    pub(super) fn park_with_reason(
        &mut self,
        effects: &mut Effects,
        number: RoomNumber,
        reason: &str,
        pauses_ms: RangeInclusive<u64>,
    ) {
        let Some(before) = self.rooms.get(&number).map(|room| room.registration.clone()) else { return };
        let keeps_seats = self.format >= Format::Fifth;
        self.settle_seats(effects, number, if keeps_seats { SEATS_KEPT_MS } else { 0 });
        // Automatic retries must not keep the seats for ever.
        let is_retry = self.format >= Format::Eighth && before.failure.as_ref().is_some_and(RoomFailure::has_reason);
        if keeps_seats && !is_retry {
            self.give_time_to_return(effects, number, SEATS_KEPT_MS);
        }
        let now_ms = effects.now_ms;
        let reason = limits::reason(reason);
        self.change_room(effects, number, |room| {
            room.registration.failure.get_or_insert_default().reason.clone_from(&reason);
            room.leave_owner(RoomState::Parked, now_ms);
        });
        self.schedule_retry(effects, number, pauses_ms);
        let owner = before.server_id.as_ref();
        effects.room_event(EventKind::RoomUpdated, owner, &before.room_id, EventPayload::Reason(reason));
    }

    /// Handles an owner that parks a room before it runs, and gives no reason. Only a draining owner's attempt is
    /// taken back, because any other owner would claim the room again at once.
    pub(super) fn interrupt_attempt(&mut self, effects: &mut Effects, number: RoomNumber) {
        let record = self.rooms.get(&number).map(|room| &room.registration);
        let Some(record) = record.filter(|record| self.format >= Format::Ninth && record.failure.is_some()) else {
            return;
        };
        let owner =
            record.server_id.as_ref().and_then(|owner| self.servers.get(owner)).map(|owner| &owner.registration);
        let draining = owner.filter(|owner| owner.status == ServerStatus::Draining).map(|owner| owner.epoch);
        let mut is_taken_back = false;
        self.change_room(effects, number, |room| {
            if let Some(failure) = &mut room.registration.failure {
                is_taken_back = failure.tried.pop_if(|last| Some(*last) == draining).is_some();
                failure.attempts = failure.attempts.saturating_sub(is_taken_back.into());
            }
        });
        if !is_taken_back {
            self.schedule_retry(effects, number, RESTORE_PAUSES_MS);
        }
    }

    /// Blocks further attempts by the release that has just parked the room.
    pub(super) fn use_up_attempts(&mut self, effects: &mut Effects, number: RoomNumber) {
        let owner = self.rooms.get(&number).and_then(|room| room.last_server.as_ref());
        let owner = owner.and_then(|owner| self.servers.get(owner)).cloned();
        self.change_room(effects, number, |room| {
            if let Some((failure, owner)) = room.registration.failure.as_mut().zip(owner) {
                failure.attempts = ATTEMPTS_MAX;
                failure.release = owner.registration.metadata.release();
                failure.tried = vec![owner.registration.epoch];
            }
        });
    }

    /// Restarts the reconnect grace period when a room runs again under a new owner.
    pub(super) fn restart_grace(&mut self, effects: &mut Effects, number: RoomNumber) {
        let Some(record) = self.rooms.get(&number).map(|room| &room.registration) else { return };
        let failure = record.failure.as_ref();
        let has_moved = record.migration.as_ref().is_some_and(|to| !to.is_open());
        if self.format >= Format::Fifth && failure.is_some_and(RoomFailure::has_reason) {
            self.give_time_to_return(effects, number, REPAIRED_GRACE_MS);
        } else if self.format >= Format::Eighth && (failure.is_some() || has_moved) {
            self.give_time_to_return(effects, number, MOVE_GRACE_MS);
        }
    }

    /// Restarts the reconnect timeout of disconnected players, using the longer of the room's grace period and
    /// `at_least_ms`.
    pub(super) fn give_time_to_return(&mut self, effects: &mut Effects, number: RoomNumber, at_least_ms: u64) {
        let Some(room) = self.rooms.get(&number) else { return };
        let deadline_ms = effects.now_ms.saturating_add(room.grace_ms.max(at_least_ms));
        for seat in room.seats.clone().values().filter(|seat| seat.state == SeatState::Away) {
            self.put_seat(effects, number, Seat { deadline_ms, ..Seat::clone(seat) });
        }
    }

    /// Resets a room's failed restore attempts, so that any server may retry. The failure reason stays recorded until
    /// the room runs. A room with a recorded reason does not expire, and its players get a new grace period after the
    /// restore.
    pub(super) fn clear_failure(&mut self, effects: &mut Effects, room_id: &RoomId) -> Outcome {
        let number = self.room_number(room_id).ok_or_else(|| Rejection::RoomUnknown(room_id.clone()))?;
        self.clear_attempts(effects, number);
        Ok(Reply::Done)
    }

    pub(super) fn clear_attempts(&mut self, effects: &mut Effects, number: RoomNumber) {
        let failed = self.rooms.get(&number).filter(|room| room.registration.failure.is_some());
        if let Some(room_id) = failed.map(|room| room.registration.room_id.clone()) {
            let keeps_reason = self.format >= Format::Fifth;
            self.change_room(effects, number, |room| {
                let before = room.registration.failure.take().filter(|_| keeps_reason);
                room.registration.failure =
                    before.map(|failure| RoomFailure { reason: failure.reason, ..RoomFailure::default() });
            });
            effects.room_event(EventKind::RoomUpdated, None, &room_id, EventPayload::None);
        }
    }

    pub(super) fn may_try(&self, server: &Server, number: RoomNumber) -> bool {
        self.rooms.get(&number).is_none_or(|room| may_restore(&server.registration, &room.registration))
    }
}

/// Whether a server may try to restore a room.
pub(crate) fn may_restore(server: &ServerRegistration, room: &RoomRegistration) -> bool {
    room.failure.as_ref().is_none_or(|failure| may_try(failure, server.metadata.release(), server.epoch))
}

/// Whether a server with the given game release and registration epoch may try to restore a failed room.
pub(crate) fn may_try(failure: &RoomFailure, release: u64, registration: Epoch) -> bool {
    release > failure.release || (failure.attempts < ATTEMPTS_MAX && !failure.tried.contains(&registration))
}

impl Room {
    /// Records a restore attempt by `server`. The record is cleared when the room runs.
    pub(super) fn begin_attempt(&mut self, server: &Server) {
        let release = server.registration.metadata.release();
        let failure = self.registration.failure.get_or_insert_default();
        if release > failure.release && failure.attempts >= ATTEMPTS_MAX {
            *failure = RoomFailure { reason: std::mem::take(&mut failure.reason), ..RoomFailure::default() };
        }
        failure.attempts += 1;
        failure.release = failure.release.max(release);
        failure.tried.push(server.registration.epoch);
        if let Some(probation) = &mut self.details.probation {
            probation.release = probation.release.max(release);
        }
    }

    /// Returns the newest game release that failed to restore the room, or `None` if restore attempts remain.
    pub(super) fn needs_newer_than(&self) -> Option<u64> {
        let failure = self.registration.failure.as_ref()?;
        (failure.attempts >= ATTEMPTS_MAX).then_some(failure.release)
    }
}
