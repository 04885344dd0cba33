//! Which player is in which room of this server.

use std::{
    collections::{BTreeSet, HashMap, hash_map::Entry},
    sync::Arc,
};

use parking_lot::{Mutex, RwLock};

use crate::{
    model::{PlayerId, RoomId, RoomType},
    room::{RoomHandle, core::RoomCore},
};

/// Tracks which room each player on this server is in or is joining. A player has one regular seat at most, but may
/// also hold side seats.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    players: Mutex<HashMap<PlayerId, PlayerState>>,
    /// Room types with side seats, which a player holds in addition to its other seats. Single and named
    /// rooms give them without being listed.
    side_types: RwLock<BTreeSet<RoomType>>,
    side_seats: Mutex<HashMap<PlayerId, Vec<RoomHandle>>>,
}

#[derive(Debug, Clone)]
enum PlayerState {
    Joining,
    In(RoomHandle),
}

/// Why a player cannot begin a join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Occupied {
    /// Another join is in progress, perhaps on a connection that has since been lost.
    Joining,
    InRoom(RoomId),
}

/// Guard that marks a join as in progress. Dropping it before the join completes lets the player try again.
#[derive(Debug)]
pub(crate) struct Joining {
    sessions: Arc<Sessions>,
    player_id: PlayerId,
}

impl Sessions {
    /// Begins a join, unless the player is in a room here already, or joining one.
    pub(crate) fn begin(self: &Arc<Self>, player_id: &PlayerId) -> Result<Joining, Occupied> {
        match self.players.lock().entry(player_id.clone()) {
            Entry::Occupied(present) => match present.get() {
                PlayerState::Joining => Err(Occupied::Joining),
                PlayerState::In(room) => Err(Occupied::InRoom(room.id().clone())),
            },
            Entry::Vacant(vacant) => {
                vacant.insert(PlayerState::Joining);
                Ok(Joining { sessions: Arc::clone(self), player_id: player_id.clone() })
            }
        }
    }

    /// Records that the player is in this room now.
    pub(crate) fn enter_room(&self, player_id: &PlayerId, room: RoomHandle) {
        if room.core().saved_type.kind().has_fixed_id() || self.is_side_type(room.room_type()) {
            let mut side_seats = self.side_seats.lock();
            let rooms = side_seats.entry(player_id.clone()).or_default();
            rooms.retain(|other| other.id() != room.id());
            rooms.push(room);
        } else {
            self.players.lock().insert(player_id.clone(), PlayerState::In(room));
        }
    }

    pub(crate) fn set_side_type(&self, room_type: RoomType, is_side_type: bool) {
        let mut types = self.side_types.write();
        _ = if is_side_type { types.insert(room_type) } else { types.remove(&room_type) };
    }

    pub(crate) fn has_side_types(&self) -> bool {
        !self.side_types.read().is_empty()
    }

    pub(crate) fn is_side_type(&self, room_type: &RoomType) -> bool {
        self.side_types.read().contains(room_type)
    }

    /// The rooms in which the player has side seats, the newest last.
    pub(crate) fn side_rooms(&self, player_id: &PlayerId) -> Vec<RoomHandle> {
        self.side_seats.lock().get(player_id).cloned().unwrap_or_default()
    }

    /// Returns the room with this id, if the player has a regular seat or a side seat in it.
    pub(crate) fn room_by_id(&self, player_id: &PlayerId, room_id: &RoomId) -> Option<RoomHandle> {
        let is_meant = |room: &RoomHandle| room.id() == room_id;
        self.room(player_id).filter(is_meant).or_else(|| self.side_rooms(player_id).into_iter().find(is_meant))
    }

    /// Returns the room in which the player has its regular seat. Ignores side seats.
    pub(crate) fn room(&self, player_id: &PlayerId) -> Option<RoomHandle> {
        match self.players.lock().get(player_id) {
            Some(PlayerState::In(room)) => Some(room.clone()),
            Some(PlayerState::Joining) | None => None,
        }
    }

    /// Records that the player has left this room. Does nothing if the player has already moved to another room.
    pub(crate) fn remove(&self, player_id: &PlayerId, core: &RoomCore) {
        if let Entry::Occupied(mut rooms) = self.side_seats.lock().entry(player_id.clone()) {
            rooms.get_mut().retain(|room| !std::ptr::eq(room.core(), core));
            if rooms.get().is_empty() {
                rooms.remove();
            }
        }
        let mut players = self.players.lock();
        if let Some(PlayerState::In(room)) = players.get(player_id)
            && std::ptr::eq(room.core(), core)
        {
            players.remove(player_id);
        }
    }
}

impl Drop for Joining {
    fn drop(&mut self) {
        let mut players = self.sessions.players.lock();
        if matches!(players.get(&self.player_id), Some(PlayerState::Joining)) {
            players.remove(&self.player_id);
        }
    }
}
