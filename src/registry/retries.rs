//! Automatic retries of failed rooms, from [`Format::Eighth`] on.
//!
//! A failed room is parked for a pause. Then its attempts are cleared, as by an operator, and its next pause grows.

use std::ops::RangeInclusive;

use super::{
    Format, Registry,
    details::RetryBackoff,
    effects::Effects,
    records::{Room, RoomNumber},
};
use crate::model::RoomState;

/// The shortest and the longest pause after a failed restore, in milliseconds.
pub(crate) const RESTORE_PAUSES_MS: RangeInclusive<u64> = 2_000..=300_000;
/// The same for a room that was given up. Its retry may cost a thread or a process.
pub(crate) const GIVEN_UP_PAUSES_MS: RangeInclusive<u64> = 600_000..=86_400_000;
/// Each retry multiplies the pause by this.
pub(crate) const PAUSE_GROWTH: u64 = 3;
/// A room that fails this long after its last retry starts again with the shortest pause.
pub(crate) const PAUSE_RESET_MS: u64 = 3_600_000;

impl Registry {
    /// Sets the pause of a room that has just been parked with a failure.
    pub(super) fn schedule_retry(&mut self, effects: &mut Effects, number: RoomNumber, pauses_ms: RangeInclusive<u64>) {
        if self.format < Format::Eighth {
            return;
        }
        let now_ms = effects.now_ms;
        self.change_room(effects, number, |room| {
            let backoff = &mut room.details.backoff;
            let is_recent = backoff.retried_at > 0 && now_ms.saturating_sub(backoff.retried_at) < PAUSE_RESET_MS;
            let grown_ms = if is_recent { backoff.pause_ms } else { 0 };
            backoff.pause_ms = grown_ms.max(*pauses_ms.start()).min(*pauses_ms.end());
        });
    }

    /// Ends the pause of a failed room.
    pub(super) fn retry_failed_room(&mut self, effects: &mut Effects, number: RoomNumber, due_ms: u64) {
        if self.rooms.get(&number).is_some_and(|room| room.snapshot.is_none()) {
            return self.dispose_room(effects, number, "it could not be created");
        }
        self.change_room(effects, number, |room| {
            let pause_ms = room.details.backoff.pause_ms.saturating_mul(PAUSE_GROWTH);
            room.details.backoff = RetryBackoff { pause_ms, retried_at: due_ms };
        });
        self.clear_attempts(effects, number);
    }
}

impl Room {
    /// When the room is retried, if it is parked with a failure.
    pub(super) fn retry_at(&self) -> Option<u64> {
        let record = &self.registration;
        let pause_ms = self.details.backoff.pause_ms;
        let has_attempts = record.failure.as_ref().is_some_and(|failure| failure.attempts > 0);
        // Add up to half of the pause, so that rooms which failed together are retried one by one.
        let jitter_ms = pause_ms.saturating_mul(record.created_at % 1_000 * 617 % 1_000) / 2_000;
        (record.state == RoomState::Parked && has_attempts && pause_ms > 0)
            .then(|| self.ownerless_since.saturating_add(pause_ms).saturating_add(jitter_ms))
    }
}
