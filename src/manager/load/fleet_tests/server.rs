//! One simulated server: its rooms, its allocator and its measures.

use std::{collections::VecDeque, sync::Arc};

use serde_json::json;
use tokio::time::Instant;

use super::super::{
    meter::{FULL, Meter, Sample},
    shedding::Shedder,
    trimming::Trimmer,
};
use crate::{
    host::{
        Memory,
        memory::{Counted, Stage},
    },
    manager::OverloadPolicy,
    model::{
        Epoch, NewServer, Place, RoomType, RoomTypeSpec, ServerId, ServerLoad, ServerRegistration,
        encoding::server_keys::LOAD,
    },
};

pub(super) const CAPACITY: u32 = 10_000;
pub(super) const MEMORY_LIMIT: u64 = 1000;

#[derive(Debug, Clone)]
pub(super) struct Machine {
    pub(super) cores: f64,
    /// The share of them that a quota leaves it, which it does not see.
    pub(super) hidden_quota: f64,
    /// The cores that each room needs.
    pub(super) rooms: Vec<f64>,
    /// The cores that it needs whichever rooms it has.
    pub(super) other_work: f64,
    /// What relaying a room's players costs it, as a share of that room's cores.
    pub(super) relay_cost: f64,
    pub(super) region: usize,
    /// By how many seconds its measure is late.
    pub(super) delay: usize,
    pub(super) fails_restores: bool,
    /// How many rooms it has time to move to one target in a round.
    pub(super) moves_max: usize,
    pub(super) policy: OverloadPolicy,
    pub(super) room_memory: u64,
    pub(super) other_memory: u64,
    /// After how many seconds its allocator releases freed memory. Without that, it waits to be trimmed.
    pub(super) releases_after: Option<u64>,
}

pub(super) fn machine(cores: f64, rooms: usize, room_cores: f64) -> Machine {
    Machine {
        cores,
        hidden_quota: 1.0,
        rooms: vec![room_cores; rooms],
        other_work: 0.0,
        relay_cost: 0.0,
        region: 0,
        delay: 1,
        fails_restores: false,
        moves_max: usize::MAX,
        policy: OverloadPolicy::Move,
        room_memory: 0,
        other_memory: 50,
        releases_after: None,
    }
}

pub(super) fn room_type() -> RoomType {
    RoomType::new("match").unwrap()
}

pub(super) struct Room {
    pub(super) cores: f64,
    /// The server to which its players are connected.
    pub(super) gateway: usize,
    pub(super) moved_at: Option<u64>,
}

pub(super) struct Server {
    pub(super) machine: Machine,
    pub(super) rooms: Vec<Room>,
    /// By this factor its rooms need more than usual.
    pub(super) strain: f64,
    /// The cores of the rooms elsewhere whose players it relays.
    pub(super) relayed_cores: f64,
    pub(super) record: ServerRegistration,
    pub(super) shedder: Shedder,
    meter: Meter,
    /// The newest first.
    pub(super) measures: VecDeque<ServerLoad>,
    /// For how many seconds it has had a full CPU, at most.
    pub(super) longest_full: u64,
    full_for: u64,
    memory: Arc<Memory>,
    counted: Vec<[Counted; 2]>,
    /// What the allocator keeps for new rooms, and for how many seconds it has.
    freed: u64,
    freed_for: u64,
    pub(super) most_memory: u64,
    trimmer: Trimmer,
    pub(super) trims: u64,
}

impl Server {
    pub(super) fn new(number: usize, machine: Machine, now: Instant) -> Self {
        let place = Place::new(Some(format!("r{}", machine.region)), None).unwrap();
        let plain = NewServer::new(ServerId::new(format!("s{number}")).unwrap(), "host", 1);
        let room_types = [(room_type(), RoomTypeSpec::default())].into();
        let description = NewServer { room_types, metadata: place.written_to(&plain.metadata), ..plain };
        let mut server = Self {
            machine,
            rooms: Vec::new(),
            strain: 1.0,
            relayed_cores: 0.0,
            record: ServerRegistration::new(&description, Epoch(1), 0),
            shedder: Shedder::default(),
            meter: Meter::default(),
            measures: VecDeque::new(),
            longest_full: 0,
            full_for: 0,
            memory: Arc::default(),
            counted: Vec::new(),
            freed: 0,
            freed_for: 0,
            most_memory: 0,
            trimmer: Trimmer::new(now),
            trims: 0,
        };
        server.read_memory();
        for cores in server.machine.rooms.clone() {
            server.add_room(Room { cores, gateway: number, moved_at: None });
        }
        server
    }

    pub(super) fn add_room(&mut self, room: Room) {
        self.rooms.push(room);
        self.counted.push([Stage::Present, Stage::Running].map(|stage| self.memory.count(stage)));
        self.freed = self.freed.saturating_sub(self.machine.room_memory);
        self.most_memory = self.most_memory.max(self.used_memory());
    }

    pub(super) fn remove_room(&mut self, index: usize) -> Room {
        self.counted.pop();
        self.freed += self.machine.room_memory;
        self.rooms.remove(index)
    }

    pub(super) fn free_other_memory(&mut self, size: u64) {
        self.machine.other_memory -= size;
        self.freed += size;
    }

    pub(super) fn demand(&self) -> f64 {
        let rooms: f64 = self.rooms.iter().map(|room| room.cores).sum();
        let relaying = self.machine.relay_cost * self.relayed_cores;
        (self.machine.other_work + relaying + self.strain * rooms) / self.machine.cores
    }

    pub(super) fn room_count(&self) -> u32 {
        self.rooms.len().try_into().unwrap()
    }

    pub(super) fn capacity(&self) -> u32 {
        CAPACITY.min(self.memory.fits().unwrap_or(u32::MAX))
    }

    fn used_memory(&self) -> u64 {
        self.machine.other_memory + u64::from(self.room_count()) * self.machine.room_memory + self.freed
    }

    fn is_heeding(&self) -> bool {
        self.machine.policy != OverloadPolicy::Ignore
    }

    pub(super) fn read_memory(&mut self) {
        self.trimmer.count(self.room_count());
        self.memory.update(self.is_heeding().then_some(MEMORY_LIMIT), Some(self.used_memory()));
    }

    /// Call this once a second.
    pub(super) fn measure(&mut self, now: Instant) {
        self.release_memory(now);
        self.read_memory();
        let cpu_seconds = self.demand().min(self.machine.hidden_quota);
        let busy_seconds = if self.demand() < self.machine.hidden_quota { cpu_seconds } else { 1.0 };
        self.full_for = if busy_seconds >= FULL - 1e-9 { self.full_for + 1 } else { 0 };
        self.longest_full = self.longest_full.max(self.full_for);
        self.meter.add(Sample { seconds: 1.0, busy_seconds, cpu_seconds, rooms: self.room_count().into() }, now);
        self.measures.push_front(ServerLoad {
            utilisation: self.meter.utilisation,
            is_overloaded: self.meter.is_overloaded,
            fits: self.meter.fits.filter(|_| self.is_heeding()),
            cores: (self.machine.policy == OverloadPolicy::Move).then_some(self.machine.cores),
            ..ServerLoad::default()
        });
        self.measures.truncate(self.machine.delay + 1);
    }

    fn release_memory(&mut self, now: Instant) {
        self.freed_for = if self.freed > 0 { self.freed_for + 1 } else { 0 };
        if self.machine.releases_after.is_some_and(|seconds| self.freed_for > seconds) {
            self.freed = 0;
        }
        if self.trimmer.is_due(self.room_count(), self.memory.fits(), now) {
            self.trims += 1;
            let released = if self.machine.releases_after.is_none() { std::mem::take(&mut self.freed) } else { 0 };
            self.trimmer.finish(self.room_count(), released, MEMORY_LIMIT, now);
        }
    }

    pub(super) fn published(&self) -> ServerRegistration {
        let metadata = self.record.metadata.with(LOAD, Some(json!(self.measures.back())));
        ServerRegistration { metadata, room_count: self.room_count(), capacity: self.capacity(), ..self.record.clone() }
    }
}
