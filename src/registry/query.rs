//! Read access to a registry.

use imbl::OrdSet;

use super::{
    Format, LockRecord, Registry, SnapshotMeta,
    records::{Room, RoomNumber},
};
use crate::model::{
    Metadata, PlayerId, RoomFilter, RoomId, RoomQuery, RoomRegistration, RoomType, Seat, SeatId, ServerId,
    ServerRegistration,
};

impl Registry {
    /// Cluster time: the time of the newest command, in milliseconds; it never goes back.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// Returns the index of the last applied command; 0 before the first.
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// Returns the format in use.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Returns the longest server lease that a leader may grant, in milliseconds; 0 until the first leader has set it.
    pub fn lease_max_ms(&self) -> u64 {
        self.lease_max_ms
    }

    /// Returns when the next `Tick` must be proposed, in milliseconds of cluster time. Returns 0 while earlier commands
    /// have left unfinished work.
    pub fn next_deadline(&self) -> Option<u64> {
        if !self.leaving.is_empty() {
            return Some(0);
        }
        let of_sleep = self.next_sleep_deadline().map(|(deadline_ms, _)| deadline_ms);
        self.deadlines.get_min().map(|(deadline_ms, _)| *deadline_ms).into_iter().chain(of_sleep).min()
    }

    /// Looks up a server, regardless of its status.
    pub fn server(&self, server_id: &ServerId) -> Option<&ServerRegistration> {
        self.servers.get(server_id).map(|server| &server.registration)
    }

    /// Iterates over all servers, including offline ones, sorted by id.
    pub fn servers(&self) -> impl Iterator<Item = &ServerRegistration> {
        self.servers.values().map(|server| &server.registration)
    }

    /// Looks up a room by id.
    pub fn room(&self, room_id: &RoomId) -> Option<&RoomRegistration> {
        self.room_record(room_id).map(|room| &room.registration)
    }

    /// Returns the rooms that match `query`, oldest first. A filter by server or type uses an index.
    pub fn rooms(&self, query: &RoomQuery) -> Vec<RoomRegistration> {
        self.filtered_rooms(query, &RoomFilter::default())
    }

    pub(crate) fn filtered_rooms(&self, query: &RoomQuery, filter: &RoomFilter) -> Vec<RoomRegistration> {
        let records = self.candidates(query, filter).map(|room| &room.registration);
        query.page_of(records.filter(|room| query.matches(room) && filter.matches(room))).cloned().collect()
    }

    /// Returns the rooms offered to `server_id`, oldest first.
    pub fn rooms_offered_to(&self, server_id: &ServerId) -> Vec<RoomRegistration> {
        let offered = self.servers.get(server_id).map(|server| &server.offered);
        offered.into_iter().flat_map(|numbers| self.numbered(numbers)).map(|room| room.registration.clone()).collect()
    }

    fn candidates(&self, query: &RoomQuery, filter: &RoomFilter) -> Box<dyn Iterator<Item = &Room> + '_> {
        if filter.has_failed == Some(true) {
            let ownerless = self.types.values().flat_map(|of| [&of.orphaned, &of.lost, &of.parked, &of.failed]);
            return self.oldest_first(ownerless.flatten().map(|(_, number)| number).collect());
        }
        let of_server = query.server_id.as_ref().map(|id| self.servers.get(id).map(|server| &server.rooms));
        let is_awake = filter.excludes_sleepers(query);
        let of_type = query.room_type.as_ref().map(|room_type| {
            self.types.get(room_type).map(|of_type| if is_awake { &of_type.awake } else { &of_type.all })
        });
        match of_server.or(of_type) {
            Some(numbers) => Box::new(numbers.into_iter().flat_map(|numbers| self.numbered(numbers))),
            None if is_awake && self.sleeping_room_count() > 0 => {
                self.oldest_first(self.types.values().flat_map(|of_type| &of_type.awake).collect())
            }
            None => Box::new(self.rooms.values().map(|room| &**room)),
        }
    }

    fn oldest_first<'a>(&'a self, mut numbers: Vec<&'a RoomNumber>) -> Box<dyn Iterator<Item = &'a Room> + 'a> {
        numbers.sort_unstable();
        Box::new(numbers.into_iter().filter_map(|number| self.rooms.get(number).map(|room| &**room)))
    }

    fn numbered<'a>(&'a self, numbers: &'a OrdSet<RoomNumber>) -> impl Iterator<Item = &'a Room> {
        numbers.iter().filter_map(|number| self.rooms.get(number).map(|room| &**room))
    }

    /// Returns the oldest open, unlocked room of a type on an online server.
    pub fn find_available_room(&self, room_type: &RoomType) -> Option<&RoomRegistration> {
        let number = self.open_room(room_type, &Metadata::default())?;
        self.rooms.get(&number).map(|room| &room.registration)
    }

    /// Returns the oldest open room of a type, and that of each group of servers; oldest first.
    pub(crate) fn oldest_open_rooms(&self, room_type: &RoomType, groups: &[Vec<ServerId>]) -> Vec<RoomRegistration> {
        let any = Metadata::default();
        let of_group =
            |group: &Vec<ServerId>| group.iter().filter_map(|id| self.open_room_of(id, room_type, &any)).min();
        let numbers = groups.iter().filter_map(of_group).chain(self.open_room(room_type, &any)).collect();
        self.numbered(&numbers).map(|room| room.registration.clone()).collect()
    }

    /// Returns the seats of a room in order of their ids; empty if there is no such room.
    pub fn seats(&self, room_id: &RoomId) -> Vec<Seat> {
        let Some(room) = self.room_record(room_id) else { return Vec::new() };
        room.seats.values().map(|seat| Seat::clone(seat)).collect()
    }

    /// Lists a player's seats, joined or away, with their rooms, oldest room first.
    pub(crate) fn seats_of_player(&self, player_id: &PlayerId) -> impl Iterator<Item = (&RoomRegistration, SeatId)> {
        let first = (player_id.clone(), 0, SeatId(0));
        let seats = self.seats_by_player.range(first..).take_while(move |(other, ..)| other == player_id);
        seats.filter_map(|(_, number, seat_id)| Some((&self.rooms.get(number)?.registration, *seat_id)))
    }

    /// Returns the token of a lock's holder, and when the lock expires; `None` if it is free.
    pub fn lock(&self, key: &str) -> Option<LockRecord> {
        self.locks.get(key).copied()
    }

    /// Lists the locks whose keys begin with `prefix`.
    #[cfg(feature = "cli")]
    pub(crate) fn locks_under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, LockRecord)> {
        self.locks.iter().filter(move |(key, _)| key.starts_with(prefix)).map(|(key, lock)| (&**key, *lock))
    }

    /// Returns the metadata of a room's snapshot.
    pub fn snapshot_meta(&self, room_id: &RoomId) -> Option<&SnapshotMeta> {
        self.room_record(room_id)?.snapshot.as_ref()
    }

    /// Iterates over the metadata of all snapshots, oldest room first.
    pub(crate) fn snapshots(&self) -> impl Iterator<Item = (&RoomId, &SnapshotMeta)> {
        self.rooms.values().filter_map(|room| Some((&room.registration.room_id, room.snapshot.as_ref()?)))
    }

    /// Returns the number of rooms, in any state.
    pub fn room_count(&self) -> usize {
        self.rooms.len()
    }

    /// Returns the number of rooms that have used up their restore attempts and wait for a newer release or an
    /// operator's retry.
    pub fn failed_room_count(&self) -> usize {
        self.types.values().map(|of_type| of_type.failed.len()).sum()
    }

    /// Returns the number of players, joined and away.
    pub fn player_count(&self) -> u64 {
        self.players
    }
}
