//! A room takes `max_players` and the reconnect grace from each new owner, so that old rooms follow the running game.
//! `seats.lua` and `ownership.lua` have the same rules.

use super::{
    Registry,
    details::RoomSettings,
    effects::Effects,
    records::{Room, RoomNumber, Server},
};
use crate::model::NewRoom;

impl RoomSettings {
    pub(super) fn of_new(room: &NewRoom, owner: &Server) -> Self {
        let usual = owner.registration.room_types.get(&room.room_type).unwrap_or(&room.spec);
        // A match needs the seats for which its teams were formed.
        let is_match = room.spec.metadata.queue().is_some();
        Self {
            has_own_max_players: is_match || room.spec.max_players != usual.max_players,
            own_grace_ms: Some(room.spec.reconnect_grace_ms).filter(|grace_ms| *grace_ms != usual.reconnect_grace_ms),
            shrinks_to: None,
        }
    }

    pub(super) fn keep_max_players(&mut self) {
        self.has_own_max_players = true;
        self.shrinks_to = None;
    }
}

impl Room {
    pub(super) fn take_settings_of(&mut self, owner: &Server) {
        let Some(spec) = owner.registration.room_types.get(&self.registration.room_type) else { return };
        if self.details.settings.own_grace_ms.is_none() {
            self.grace_ms = spec.reconnect_grace_ms;
        }
        if !self.details.settings.has_own_max_players {
            self.limit_seats(spec.max_players);
        }
    }

    fn limit_seats(&mut self, max_players: u32) {
        let taken = self.registration.seat_count;
        self.registration.max_players = max_players.max(taken);
        self.details.settings.shrinks_to = (taken > max_players).then_some(max_players);
    }
}

impl Registry {
    /// Lowers the limit of a room that has more seats than its type allows. Call after a seat was freed.
    pub(super) fn shrink_room(&mut self, effects: &mut Effects, number: RoomNumber) {
        if let Some(max_players) = self.rooms.get(&number).and_then(|room| room.details.settings.shrinks_to) {
            self.change_room(effects, number, |room| room.limit_seats(max_players));
        }
    }
}
