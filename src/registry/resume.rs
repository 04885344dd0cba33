//! Resumes a registry after downtime, such as between a backup and its restore.

use std::ops::Range;

use super::{Registry, effects::Effects, records::LockRecord, retries::RESTORE_PAUSES_MS};
use crate::model::{RoomFailure, RoomRegistration, Seat};

/// Upper bound on the number of commands applied between a backup and its restore. A restore may advance the command
/// index by this amount, so that the epochs, lock tokens and room ids derived from the index are not reused.
const COMMANDS_LOST_MAX: u64 = 1 << 32;
/// Plausible Unix times in microseconds: the years 2005 to 2112. JSON parsers represent these numbers exactly.
const PLAUSIBLE_MICROS: Range<u64> = 1 << 50..1 << 52;

impl Registry {
    /// Removes a room that a partial backup lacks. The room has not ended, so no service is told.
    pub(crate) fn forget_room(&mut self, room_id: &crate::model::RoomId) {
        let Some(number) = self.room_number(room_id) else { return };
        let end_service = self.backlog.end_service.take();
        self.dispose_room(&mut Effects::new(self.last_index, self.now_ms, usize::MAX), number, "");
        self.backlog.end_service = end_service;
    }

    /// Advances the command index past any index that the lost cluster may have used.
    ///
    /// The new command index is the current time in microseconds, because a cluster applies less than one command per
    /// microsecond. If the clock is unusable, the index advances by a fixed step instead. The fixed step reuses indexes
    /// if one backup is restored twice.
    pub(crate) fn skip_lost_commands(&mut self, now_ms: u64) {
        let micros = now_ms.saturating_mul(1000);
        let is_usable = PLAUSIBLE_MICROS.contains(&micros) && micros > self.last_index;
        self.last_index = if is_usable { micros } else { self.last_index + COMMANDS_LOST_MAX };
    }

    /// Shifts all deadlines by the time since the last command, so that seats, locks, parked rooms and offline servers
    /// keep their remaining time. Do not call this in a running cluster: the replicas would diverge.
    pub fn resume(&mut self, now_ms: u64) {
        self.skip_lost_commands(now_ms);
        self.set_time(self.now_ms.max(now_ms));
    }

    /// Parks the saved matches of a backup as if they had failed, since their clients have given up too. Their players
    /// then get the time to return that follows a repair. Never call this on a live replica.
    pub(crate) fn park_rooms_with_players(&mut self) {
        let mut effects = Effects::new(self.last_index, self.now_ms, usize::MAX);
        let matches = self.rooms.values().filter(|room| {
            let RoomRegistration { player_count, failure, .. } = &room.registration;
            room.snapshot.is_some() && *player_count > 0 && !failure.as_ref().is_some_and(RoomFailure::has_reason)
        });
        for number in matches.map(|room| room.number).collect::<Vec<_>>() {
            self.park_with_reason(&mut effects, number, "it was restored from a backup", RESTORE_PAUSES_MS);
        }
    }

    /// Sets the cluster time to a wall-clock time, and shifts all deadlines with it. Never call this on a live replica.
    pub(crate) fn set_time(&mut self, now_ms: u64) {
        let before_ms = std::mem::replace(&mut self.now_ms, now_ms);
        if before_ms == now_ms {
            return;
        }
        self.wall_lead_ms = 0;
        let moved = |time_ms: u64| match time_ms {
            0 => 0,
            _ if now_ms > before_ms => time_ms.saturating_add(now_ms - before_ms),
            _ => time_ms.saturating_sub(before_ms - now_ms).max(1),
        };
        let mut effects = Effects::new(self.last_index, now_ms, usize::MAX);
        for server_id in self.servers.keys().cloned().collect::<Vec<_>>() {
            self.change_server(&mut effects, &server_id, |server| server.offline_at = moved(server.offline_at));
        }
        for number in self.rooms.keys().copied().collect::<Vec<_>>() {
            self.change_room(&mut effects, number, |room| {
                room.ownerless_since = moved(room.ownerless_since);
                if let Some(migration) = &mut room.registration.migration {
                    migration.deadline_ms = moved(migration.deadline_ms);
                }
                room.details.backoff.retried_at = moved(room.details.backoff.retried_at);
                if let Some(probation) = &mut room.details.probation {
                    probation.lost_at = moved(probation.lost_at);
                }
            });
            let seats = self.rooms.get(&number).map(|room| room.seats.values().cloned().collect::<Vec<_>>());
            for seat in seats.into_iter().flatten().filter(|seat| seat.deadline_ms > 0) {
                self.put_seat(
                    &mut effects,
                    number,
                    Seat { deadline_ms: moved(seat.deadline_ms), ..Seat::clone(&seat) },
                );
            }
        }
        for (room_type, mut sleeping) in std::mem::take(&mut self.sleeping_types) {
            sleeping.counts_from = moved(sleeping.counts_from);
            sleeping.next_batch_at = 0;
            self.sleeping_types.insert(room_type, sleeping);
        }
        self.backlog.shift_times(moved);
        for (key, mut record) in self.keys.records.clone() {
            record.deadline_ms = moved(record.deadline_ms);
            self.swap_key(&key, Some(record));
        }
        for (key, mut record) in self.endings.records.clone() {
            record.deadline_ms = moved(record.deadline_ms);
            self.swap_ending(&key, Some(record));
        }
        let locks: Vec<_> = self.locks.iter().map(|(key, lock)| (key.clone(), *lock)).collect();
        for (key, lock) in locks {
            let lock = LockRecord { deadline_ms: moved(lock.deadline_ms), ..lock };
            self.swap_lock(&mut effects, &key, Some(lock));
        }
    }
}
