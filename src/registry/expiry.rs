//! Expiry: ends seats, locks, offers, rooms and servers whose deadline has passed.

use super::{
    Format, Registry,
    effects::Effects,
    records::{Due, RoomNumber},
};
use crate::model::{
    RoomPhase, RoomState,
    expiry::{SNAPSHOT_OVER, UNCLAIMED},
};

/// The TTL that servers before [`Format::Tenth`] gave to every snapshot, also to that of a permanent room. It deletes
/// nothing, so a server that asks for a day must send another number.
pub(crate) const UNCHOSEN_TTL_MS: u64 = 86_400_000;

impl Registry {
    /// Processes expired deadlines within this command's work budget, and leaves the rest to later commands. Lock and
    /// seat operations must therefore check for expiry themselves.
    pub(super) fn expire_due(&mut self, effects: &mut Effects) {
        while let Some(first) = self.deadlines.get_min().filter(|(deadline_ms, _)| *deadline_ms <= effects.now_ms) {
            if !effects.has_budget() {
                return;
            }
            effects.spend(1);
            let first = first.clone();
            self.deadlines.remove(&first);
            match first.1 {
                Due::Seat(number, seat_id) => self.free_seat(effects, number, seat_id),
                Due::Lock(key) => self.swap_lock(effects, &key, None),
                Due::Key(key) => self.swap_key(&key, None),
                Due::Ending(key) => self.swap_ending(&key, None),
                Due::Server(server_id) => self.remove_server(effects, &server_id),
                Due::Room(number) => self.expire_room(effects, number),
            }
        }
    }

    fn expire_room(&mut self, effects: &mut Effects, number: RoomNumber) {
        let Some(room) = self.rooms.get(&number) else { return };
        effects.spend(room.seats.len());
        if let Some(due_ms) = room.retry_at() {
            return self.retry_failed_room(effects, number, due_ms);
        }
        if room.offer().is_some() {
            return self.withdraw_offer(effects, number);
        }
        if let RoomPhase::Asleep(sleep) = room.registration.phase()
            && self.format >= Format::Eighth
        {
            return self.expire_by_note(effects, number, sleep);
        }
        let orphaned = room.registration.state == RoomState::Orphaned;
        let is_unchosen = self.format >= Format::Tenth
            && room.snapshot.as_ref().is_some_and(|snapshot| snapshot.ttl_ms == UNCHOSEN_TTL_MS);
        match (orphaned, room.snapshot.is_some()) {
            (true, true) => self.park_room(effects, number),
            (true, false) => self.dispose_room(effects, number, UNCLAIMED),
            (false, _) if is_unchosen || self.is_lasting(number) => self.change_room(effects, number, |room| {
                if let Some(snapshot) = &mut room.snapshot {
                    snapshot.ttl_ms = 0;
                }
            }),
            (false, _) => self.dispose_room(effects, number, SNAPSHOT_OVER),
        }
    }
}
