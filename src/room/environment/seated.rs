//! Which player is in which rooms of this server.

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::Once,
};

use parking_lot::Mutex;

use crate::{
    model::{PlayerId, RoomId},
    room::{RoomCore, RoomHandle},
};

#[derive(Debug, Default)]
pub(crate) struct Sessions(Mutex<HashMap<PlayerId, Vec<RoomHandle>>>);

impl Sessions {
    /// Records that the player is in this room now.
    pub(crate) fn enter_room(&self, player_id: &PlayerId, room: RoomHandle) {
        static SECOND_MATCH: Once = Once::new();
        let is_match = |room: &RoomHandle| !room.core().saved_type.kind().has_fixed_id();
        let mut players = self.0.lock();
        let rooms = players.entry(player_id.clone()).or_default();
        rooms.retain(|other| other.id() != room.id());
        if is_match(&room) && rooms.iter().any(is_match) {
            SECOND_MATCH.call_once(|| {
                tracing::info!(player = %player_id, room = %room.id(), "a player is in two rooms: a join ends no other seat, so call leave() if it should");
            });
        }
        rooms.push(room);
    }

    /// The player's rooms, by the time of its last join or reconnect.
    pub(crate) fn rooms(&self, player_id: &PlayerId) -> Vec<RoomHandle> {
        self.0.lock().get(player_id).cloned().unwrap_or_default()
    }

    pub(crate) fn room_by_id(&self, player_id: &PlayerId, room_id: &RoomId) -> Option<RoomHandle> {
        self.0.lock().get(player_id)?.iter().find(|room| room.id() == room_id).cloned()
    }

    /// Records that the player has left this run of a room.
    pub(crate) fn remove(&self, player_id: &PlayerId, core: &RoomCore) {
        if let Entry::Occupied(mut rooms) = self.0.lock().entry(player_id.clone()) {
            rooms.get_mut().retain(|room| !std::ptr::eq(room.core(), core));
            if rooms.get().is_empty() {
                rooms.remove();
            }
        }
    }
}
