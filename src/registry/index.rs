//! Adds, changes and removes the records of rooms, servers and locks, and updates every index.
//!
//! These functions validate nothing: operations check the rules before calling them. Each function adds the changed
//! keys to the [`Effects`], so an operation cannot forget to persist a change.

use std::sync::Arc;

use super::{
    Change, Registry,
    effects::Effects,
    records::{Due, LockRecord, Room, RoomNumber, Server, Standing},
};
use crate::model::{RoomId, RoomPhase, RoomRegistration, RoomType, ServerId};

/// Time in milliseconds after which an unclaimed orphaned room is parked. A room without a snapshot is disposed of.
pub(crate) const ORPHAN_MS: u64 = 30_000;
/// An offline server is removed after this time, in milliseconds.
pub(crate) const OFFLINE_MS: u64 = 60 * 60 * 1000;

impl Registry {
    pub(super) fn room_number(&self, room_id: &RoomId) -> Option<RoomNumber> {
        self.room_record(room_id).map(|room| room.number)
    }

    /// Looks up a room by id. A generated id contains the room number, so the `named` index is not needed for it.
    pub(super) fn room_record(&self, room_id: &RoomId) -> Option<&Arc<Room>> {
        let numbered = number_in_name(room_id).and_then(|number| self.rooms.get(&number));
        let named = || self.named.get(room_id).and_then(|number| self.rooms.get(number));
        numbered.filter(|room| room.has_id(room_id)).or_else(named)
    }

    pub(super) fn insert_room(&mut self, effects: &mut Effects, room: Room) {
        let room_id = &room.registration.room_id;
        if number_in_name(room_id) != Some(room.number) {
            self.named.insert(room_id.clone(), room.number);
        }
        effects.change(Change::Room(room_id.clone()));
        let of_type = self.types.entry(room.registration.room_type.clone()).or_default();
        of_type.all.insert(room.number);
        of_type.awake.insert(room.number);
        self.add_to_indexes(&room);
        let number = room.number;
        self.rooms.insert(number, Arc::new(room));
        self.index_attributes(number);
    }

    /// Removes a room from the registry; its seats must be removed before.
    pub(super) fn remove_room(&mut self, effects: &mut Effects, number: RoomNumber) -> Option<Arc<Room>> {
        let room = self.rooms.remove(&number)?;
        #[cfg(any(debug_assertions, feature = "internals"))]
        assert!(room.seats.is_empty(), "seats are removed before their room");
        self.remove_from_indexes(&room);
        self.index_attributes(number);
        let registration = &room.registration;
        self.named.remove(&registration.room_id);
        if let Some(of_type) = self.types.get_mut(&registration.room_type) {
            of_type.all.remove(&number);
            of_type.awake.remove(&number);
            if of_type.all.is_empty() {
                self.types.remove(&registration.room_type);
            }
        }
        effects.change(Change::Room(registration.room_id.clone()));
        Some(room)
    }

    /// Applies `change` to a room and reindexes it. `change` must not modify the number, id, type or seats.
    pub(super) fn change_room(&mut self, effects: &mut Effects, number: RoomNumber, change: impl FnOnce(&mut Room)) {
        let Some(mut room) = self.rooms.remove(&number) else { return };
        self.remove_from_indexes(&room);
        change(Arc::make_mut(&mut room));
        self.add_to_indexes(&room);
        effects.change(Change::Room(room.registration.room_id.clone()));
        self.rooms.insert(number, room);
        self.index_attributes(number);
    }

    /// Adds or replaces a server. The server must not own any rooms.
    pub(super) fn put_server(&mut self, effects: &mut Effects, server: Server) {
        let server_id = server.registration.server_id.clone();
        self.remove_server(effects, &server_id);
        if let Some(deadline_ms) = server_deadline(&server) {
            self.deadlines.insert((deadline_ms, Due::Server(server_id.clone())));
        }
        self.servers.insert(server_id, Arc::new(server));
    }

    /// Removes a server that owns no room any more.
    pub(super) fn remove_server(&mut self, effects: &mut Effects, server_id: &ServerId) {
        effects.change(Change::Server(server_id.clone()));
        let Some(server) = self.servers.remove(server_id) else { return };
        #[cfg(any(debug_assertions, feature = "internals"))]
        assert!(server.rooms.is_empty(), "rooms are orphaned or disposed of before their server is removed");
        #[cfg(any(debug_assertions, feature = "internals"))]
        assert!(server.offered.is_empty(), "offers are withdrawn before their target is removed");
        if let Some(deadline_ms) = server_deadline(&server) {
            self.deadlines.remove(&(deadline_ms, Due::Server(server_id.clone())));
        }
    }

    /// Applies `change` to a server and reindexes it. `change` must not modify the id, counts or rooms.
    pub(super) fn change_server(
        &mut self,
        effects: &mut Effects,
        server_id: &ServerId,
        change: impl FnOnce(&mut Server),
    ) {
        let Some(server) = self.servers.get_mut(server_id) else { return };
        let server = Arc::make_mut(server);
        let was_online = server.is_online();
        let old_deadline = server_deadline(server);
        change(server);
        let is_online = server.is_online();
        let new_deadline = server_deadline(server);
        // When a server stops being online, only its open rooms need reindexing.
        let rooms: Vec<RoomNumber> = match (was_online, is_online) {
            (true, false) => server.open.values().flatten().copied().collect(),
            (false, true) => server.rooms.iter().copied().collect(),
            _ => Vec::new(),
        };
        if let Some(deadline_ms) = old_deadline {
            self.deadlines.remove(&(deadline_ms, Due::Server(server_id.clone())));
        }
        if let Some(deadline_ms) = new_deadline {
            self.deadlines.insert((deadline_ms, Due::Server(server_id.clone())));
        }
        for number in rooms {
            let Some(room) = self.rooms.get(&number) else { continue };
            let before = room.standing(was_online);
            let after = room.standing(is_online);
            let room_type = room.registration.room_type.clone();
            self.delist(number, &room_type, Some(server_id), before);
            self.list(number, &room_type, Some(server_id), after);
            self.index_attributes(number);
        }
        effects.change(Change::Server(server_id.clone()));
    }

    /// Sets a lock, or removes it.
    pub(super) fn swap_lock(&mut self, effects: &mut Effects, key: &str, lock: Option<LockRecord>) {
        let (name, old) = match self.locks.remove_with_key(key) {
            Some((name, old)) => (name, Some(old)),
            None => (Arc::from(key), None),
        };
        if let Some(old) = old {
            self.deadlines.remove(&(old.deadline_ms, Due::Lock(Arc::clone(&name))));
        }
        if let Some(lock) = lock {
            self.locks.insert(Arc::clone(&name), lock);
            self.deadlines.insert((lock.deadline_ms, Due::Lock(Arc::clone(&name))));
        }
        effects.change(Change::Lock(name));
    }

    /// Updates a room's entry in the attribute index. Unlike the other indexes, this one is updated in place, to avoid
    /// rehashing the attributes whenever a snapshot is saved.
    pub(super) fn index_attributes(&mut self, number: RoomNumber) {
        let room = self.rooms.get(&number).map(|room| &room.registration);
        let is_open = |room: &&RoomRegistration| {
            self.types.get(&room.room_type).is_some_and(|of_type| of_type.open.contains(&number))
        };
        self.attributes.update(number, room.filter(|room| !room.metadata.is_empty()).filter(is_open));
    }

    /// Adds a room to the indexes that depend on its owner and state.
    fn add_to_indexes(&mut self, room: &Room) {
        self.count_room(room, u64::saturating_add);
        let registration = &room.registration;
        let mut owner_online = false;
        if let Some(owner) = registration.server_id.as_ref().and_then(|owner| self.servers.get_mut(owner)) {
            let owner = Arc::make_mut(owner);
            owner.rooms.insert(room.number);
            owner.registration.room_count += 1;
            owner.registration.seat_count += registration.seat_count;
            owner.registration.player_count += registration.player_count;
            owner_online = owner.is_online();
        }
        if let Some(target) = room.offer().and_then(|offer| self.servers.get_mut(&offer.to)) {
            Arc::make_mut(target).offered.insert(room.number);
        }
        let standing = room.standing(owner_online);
        self.list(room.number, &registration.room_type, registration.server_id.as_ref(), standing);
        if let Some(deadline_ms) = room_deadline(room) {
            self.deadlines.insert((deadline_ms, Due::Room(room.number)));
        }
    }

    /// Reverses [`add_to_indexes`](Self::add_to_indexes).
    fn remove_from_indexes(&mut self, room: &Room) {
        self.count_room(room, u64::saturating_sub);
        let registration = &room.registration;
        let mut owner_online = false;
        if let Some(owner) = registration.server_id.as_ref().and_then(|owner| self.servers.get_mut(owner)) {
            let owner = Arc::make_mut(owner);
            owner.rooms.remove(&room.number);
            owner.registration.room_count -= 1;
            owner.registration.seat_count -= registration.seat_count;
            owner.registration.player_count -= registration.player_count;
            owner_online = owner.is_online();
        }
        if let Some(target) = room.offer().and_then(|offer| self.servers.get_mut(&offer.to)) {
            Arc::make_mut(target).offered.remove(&room.number);
        }
        let standing = room.standing(owner_online);
        self.delist(room.number, &registration.room_type, registration.server_id.as_ref(), standing);
        if let Some(deadline_ms) = room_deadline(room) {
            self.deadlines.remove(&(deadline_ms, Due::Room(room.number)));
        }
    }

    pub(super) fn list(
        &mut self,
        number: RoomNumber,
        room_type: &RoomType,
        owner: Option<&ServerId>,
        standing: Standing,
    ) {
        let Some(of_type) = self.types.get_mut(room_type) else { return };
        match standing {
            Standing::Closed => {}
            Standing::Orphaned(since) => {
                of_type.orphaned.insert((since, number));
            }
            Standing::Lost(since) => {
                of_type.lost.insert((since, number));
            }
            Standing::Parked(since) => {
                of_type.parked.insert((since, number));
            }
            Standing::Asleep { since, wakes_at } => {
                of_type.asleep_since.insert((since, number));
                of_type.asleep.insert((wakes_at, number));
                of_type.awake.remove(&number);
            }
            Standing::Failed(release) => {
                of_type.failed.insert((release, number));
            }
            Standing::Open => {
                of_type.open.insert(number);
                if let Some(owner) = owner.and_then(|owner| self.servers.get_mut(owner)) {
                    Arc::make_mut(owner).open.entry(room_type.clone()).or_default().insert(number);
                }
            }
        }
    }

    pub(super) fn delist(
        &mut self,
        number: RoomNumber,
        room_type: &RoomType,
        owner: Option<&ServerId>,
        standing: Standing,
    ) {
        let Some(of_type) = self.types.get_mut(room_type) else { return };
        match standing {
            Standing::Closed => {}
            Standing::Orphaned(since) => {
                of_type.orphaned.remove(&(since, number));
            }
            Standing::Lost(since) => {
                of_type.lost.remove(&(since, number));
            }
            Standing::Parked(since) => {
                of_type.parked.remove(&(since, number));
            }
            Standing::Asleep { since, wakes_at } => {
                of_type.asleep_since.remove(&(since, number));
                of_type.asleep.remove(&(wakes_at, number));
                of_type.awake.insert(number);
            }
            Standing::Failed(release) => {
                of_type.failed.remove(&(release, number));
            }
            Standing::Open => {
                of_type.open.remove(&number);
                if let Some(owner) = owner.and_then(|owner| self.servers.get_mut(owner)) {
                    let owner = Arc::make_mut(owner);
                    if let Some(open) = owner.open.get_mut(room_type) {
                        open.remove(&number);
                        if open.is_empty() {
                            owner.open.remove(room_type);
                        }
                    }
                }
            }
        }
    }
}

impl Room {
    fn has_id(&self, room_id: &RoomId) -> bool {
        self.registration.room_id == *room_id
    }
}

/// Parses the base-36 room number at the end of a generated id.
fn number_in_name(room_id: &RoomId) -> Option<RoomNumber> {
    let (_, digits) = room_id.as_str().rsplit_once('-')?;
    u64::from_str_radix(digits, 36).ok()
}

fn server_deadline(server: &Server) -> Option<u64> {
    (server.offline_at > 0).then(|| server.offline_at.saturating_add(OFFLINE_MS))
}

fn room_deadline(room: &Room) -> Option<u64> {
    let ttl_ms = match room.registration.phase() {
        RoomPhase::Creating | RoomPhase::Live | RoomPhase::Waking => {
            return room.offer().map(|offer| offer.deadline_ms);
        }
        RoomPhase::Orphaned => ORPHAN_MS,
        // A room that could not be restored never expires, but is retried.
        RoomPhase::Parked if room.registration.failure.is_some() => return room.retry_at(),
        RoomPhase::Parked => room.snapshot.as_ref()?.ttl_ms,
        RoomPhase::Asleep(sleep) => sleep.ttl_ms?,
    };
    (ttl_ms > 0).then(|| room.ownerless_since.saturating_add(ttl_ms))
}
