//! Expiry: ends seats, locks, offers, rooms and servers whose deadline has passed.

use super::{
    Registry,
    effects::Effects,
    records::{Due, RoomNumber},
};
use crate::model::RoomState;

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
                Due::Server(server_id) => self.remove_server(effects, &server_id),
                Due::Room(number) => self.expire_room(effects, number),
            }
        }
    }

    fn expire_room(&mut self, effects: &mut Effects, number: RoomNumber) {
        let Some(room) = self.rooms.get(&number) else { return };
        effects.spend(room.seats.len());
        if room.offer().is_some() {
            return self.withdraw_offer(effects, number);
        }
        let orphaned = room.registration.state == RoomState::Orphaned;
        match (orphaned, room.snapshot.is_some()) {
            (true, true) => self.park_room(effects, number),
            (true, false) => self.dispose_room(effects, number, "no server took it over in time"),
            (false, _) => self.dispose_room(effects, number, "the time of its snapshot is over"),
        }
    }
}
