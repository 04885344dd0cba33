//! Random test of the migration protocol: three servers, one room, crashes at every step, with the real registry.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{FrozenRoom, NextStep};
use crate::{
    model::{
        Epoch, MigrationStage, NewRoom, NewServer, OrphanClaim, RoomClaim, RoomEpoch, RoomId, RoomOffer,
        RoomRegistration, RoomState, RoomType, RoomTypeSpec, RoomUpdate, ServerEpoch, ServerId, ServerStatus,
        ServerUpdate,
    },
    registry::{Command, Operation, Registry, Reply},
};

const HOSTS: usize = 3;

/// A server's copy of the room. The room's state is a number that only grows.
#[derive(Debug, Clone, PartialEq)]
enum Copy {
    None,
    Running { epoch: Epoch, state: u64 },
    Frozen { offered: RoomEpoch, version: u64, state: u64 },
    Arriving { record: Box<RoomRegistration>, state: u64 },
    Returning { room: RoomEpoch },
}

#[derive(Debug, Clone)]
struct Host {
    server: ServerEpoch,
    up: bool,
    copy: Copy,
    /// The room id and epoch that this host read from the registry and will use in its next claim. The room's record
    /// may change before that claim.
    about_to_claim: Option<RoomEpoch>,
}

struct World {
    registry: Registry,
    time_ms: u64,
    hosts: Vec<Host>,
    room_id: RoomId,
    /// The state in each snapshot.
    snapshots: BTreeMap<u64, u64>,
    /// The lowest state value that the room may resume from: the last acknowledged value, or the last saved value after
    /// a crash.
    floor: u64,
}

fn room_type() -> RoomType {
    RoomType::new("arena").expect("a valid type")
}

impl World {
    fn new() -> Self {
        let room_id = RoomId::new("nowhere").expect("a valid id");
        let registry = Registry::default();
        let snapshots = BTreeMap::new();
        let mut world = Self { registry, time_ms: 1000, hosts: Vec::new(), room_id, snapshots, floor: 0 };
        for number in 0..HOSTS {
            let server_id = ServerId::new(format!("s{number}")).expect("a valid id");
            let server = ServerEpoch { server_id, epoch: Epoch(0) };
            world.hosts.push(Host { server, up: false, copy: Copy::None, about_to_claim: None });
            world.restart(number);
        }
        let room = NewRoom {
            state: RoomState::Live,
            ..NewRoom::new(room_type(), RoomTypeSpec { max_players: 1, ..RoomTypeSpec::default() })
        };
        let server = world.hosts[0].server.clone();
        let Reply::Room(record) = world.apply(Operation::RegisterRoom { server, room }) else { panic!("no room") };
        world.room_id = record.room_id.clone();
        world.hosts[0].copy = Copy::Running { epoch: record.epoch, state: 0 };
        world.save(0);
        world
    }

    fn apply(&mut self, operation: Operation) -> Reply {
        let command = Command { time_ms: self.time_ms, id: None, operation };
        self.registry.apply(&command).reply
    }

    fn record(&self) -> RoomRegistration {
        self.registry.room(&self.room_id).cloned().expect("a room that was saved is never gone")
    }

    fn room(&self, epoch: Epoch) -> RoomEpoch {
        RoomEpoch { room_id: self.room_id.clone(), epoch }
    }

    /// Whether a server's lease is valid. The lease expires before the registry marks the server as offline.
    fn may_act(&self, host: usize) -> bool {
        let Host { server, up, .. } = &self.hosts[host];
        let present = self.registry.server(&server.server_id);
        *up && present.is_some_and(|now| now.epoch == server.epoch && now.status != ServerStatus::Offline)
    }

    fn claim(&mut self, host: usize, room: RoomEpoch) -> Option<Box<RoomRegistration>> {
        let claimant = self.hosts[host].server.clone();
        match self.apply(Operation::ClaimRoom(RoomClaim { claimant, room })) {
            Reply::Room(record) => Some(record),
            _ => None,
        }
    }

    fn start(&mut self, host: usize, epoch: Epoch, state: u64) {
        assert!(state >= self.floor, "{} continues from {state}, but {} was promised", host, self.floor);
        self.hosts[host].copy = Copy::Running { epoch, state };
    }

    fn write(&mut self, host: usize) {
        if let Copy::Running { state, .. } = &mut self.hosts[host].copy {
            *state += 1;
            self.floor = *state;
        }
    }

    /// Saves a running room, and returns the snapshot's version.
    fn save(&mut self, host: usize) -> Option<u64> {
        let Copy::Running { epoch, state } = self.hosts[host].copy else { return None };
        let version = self.record().snapshot_version.unwrap_or_default() + 1;
        let room = self.room(epoch);
        let bytes = state.to_string().into();
        match self.apply(Operation::SaveSnapshot { room, version, bytes, ttl_ms: 0 }) {
            Reply::Done => {
                self.snapshots.insert(version, state);
                Some(version)
            }
            refused => panic!("an owner that may act is refused: {refused:?}"),
        }
    }

    fn offer(&mut self, host: usize, target: usize) {
        let Copy::Running { epoch, state } = self.hosts[host].copy else { return };
        let Some(version) = self.save(host) else { return };
        let room = self.room(epoch);
        let target = self.hosts[target].server.server_id.clone();
        let offer = RoomOffer { room: room.clone(), target, version, ttl_ms: 10_000 };
        if self.apply(Operation::OfferRoom(offer)) == Reply::Done {
            self.hosts[host].copy = Copy::Frozen { offered: room, version, state };
        }
    }

    /// Makes the source server read the room's record and take its next migration step.
    fn check_record(&mut self, host: usize, late: bool) {
        let Host { server, copy: Copy::Frozen { offered, version, .. }, .. } = self.hosts[host].clone() else {
            return;
        };
        let record = self.record();
        match (FrozenRoom { own: &server.server_id, offered: &offered, version, late }).next_step(Some(&record)) {
            NextStep::Wait => {}
            NextStep::Moved | NextStep::Gone(_) => self.hosts[host].copy = Copy::None,
            NextStep::Reclaim(room) => self.hosts[host].about_to_claim = Some(room),
        }
    }

    fn see_offer(&mut self, host: usize) {
        let server_id = self.hosts[host].server.server_id.clone();
        for record in self.registry.rooms_offered_to(&server_id) {
            let stage = record.migration.as_ref().map(|migration| migration.stage);
            if stage == Some(MigrationStage::Offered) && self.hosts[host].copy == Copy::None {
                self.hosts[host].about_to_claim = Some(record.room_epoch());
            }
        }
    }

    /// Claims the room with the epoch that the host read earlier, which may be stale.
    fn claim_what_was_read(&mut self, host: usize) {
        let Some(room) = self.hosts[host].about_to_claim.take() else { return };
        match self.hosts[host].copy.clone() {
            Copy::Frozen { version, state, .. } => match self.claim(host, room) {
                Some(kept) if kept.snapshot_version == Some(version) => self.start(host, kept.epoch, state),
                Some(_) => self.hosts[host].copy = Copy::None,
                None => {}
            },
            Copy::None => {
                if let Some(record) = self.claim(host, room) {
                    self.arriving(host, record);
                }
            }
            _ => {}
        }
    }

    fn take_orphans(&mut self, host: usize) {
        let claimant = self.hosts[host].server.clone();
        let claim = OrphanClaim { claimant, room_types: vec![room_type()], limit: 9 };
        let Reply::Rooms(records) = self.apply(Operation::ClaimOrphans(claim)) else { return };
        for record in records {
            // If the host still has the room frozen, do not restore it: `check_record` will notice the new ownership.
            if self.hosts[host].copy == Copy::None {
                self.arriving(host, Box::new(record));
            }
        }
    }

    fn arriving(&mut self, host: usize, record: Box<RoomRegistration>) {
        let state = self.snapshots[&record.snapshot_version.expect("only what is saved moves")];
        self.hosts[host].copy = Copy::Arriving { record, state };
    }

    fn arrive(&mut self, host: usize, fails: bool) {
        let Copy::Arriving { record, state } = self.hosts[host].copy.clone() else { return };
        let id = record.migration.clone().filter(|_| fails);
        let Some(id) = id else {
            let update = RoomUpdate { state: Some(RoomState::Live), ..RoomUpdate::default() };
            let reply = self.apply(Operation::UpdateRoom { room: record.room_epoch(), update });
            assert_eq!(reply, Reply::Done, "nobody takes a room from a server that lives");
            return self.start(host, record.epoch, state);
        };
        let room = record.room_epoch();
        let target = id.from;
        let version = id.version;
        let offer = RoomOffer { room: room.clone(), target, version, ttl_ms: 5000 };
        match self.apply(Operation::OfferRoom(offer)) {
            Reply::Done => self.hosts[host].copy = Copy::Returning { room },
            _ => self.park(host, room),
        }
    }

    fn await_return(&mut self, host: usize) {
        let Copy::Returning { room } = self.hosts[host].copy.clone() else { return };
        let record = self.record();
        if record.epoch != room.epoch {
            self.hosts[host].copy = Copy::None;
        } else if record.migration.is_none() {
            self.park(host, room);
        }
    }

    fn park(&mut self, host: usize, room: RoomEpoch) {
        let update = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
        self.apply(Operation::UpdateRoom { room, update });
        self.hosts[host].copy = Copy::None;
    }

    /// Starts the room from its snapshot if the host owns the room but is not running it.
    fn reconcile(&mut self, host: usize) {
        let record = self.record();
        let own = record.server_id.as_ref() == Some(&self.hosts[host].server.server_id);
        if own && self.hosts[host].copy == Copy::None {
            self.arriving(host, Box::new(record));
        }
    }

    fn crash(&mut self, host: usize) {
        if matches!(self.hosts[host].copy, Copy::Running { .. }) {
            self.floor = self.snapshots.values().copied().max().unwrap_or_default();
        }
        self.hosts[host].copy = Copy::None;
        self.hosts[host].about_to_claim = None;
        self.hosts[host].up = false;
    }

    fn expire(&mut self, host: usize) {
        self.crash(host);
        let server = self.hosts[host].server.clone();
        self.apply(Operation::ExpireServer { server, reason: "lease".to_owned() });
    }

    fn restart(&mut self, host: usize) {
        if self.hosts[host].up {
            return;
        }
        let server_id = self.hosts[host].server.server_id.clone();
        let spec = RoomTypeSpec { max_players: 1, ..RoomTypeSpec::default() };
        let room_types = BTreeMap::from([(room_type(), spec)]);
        let server = NewServer { capacity: 1, room_types, ..NewServer::new(server_id, "host", 1) };
        let Reply::Epoch(epoch) = self.apply(Operation::RegisterServer(server)) else { panic!("not registered") };
        self.hosts[host].server.epoch = epoch;
        self.hosts[host].up = true;
    }

    fn set_status(&mut self, host: usize, status: ServerStatus) {
        let server = self.hosts[host].server.clone();
        let update = ServerUpdate { status: Some(status), ..ServerUpdate::default() };
        self.apply(Operation::UpdateServer { server, update });
    }

    fn pass(&mut self, ms: u64) {
        self.time_ms += ms;
        self.apply(Operation::Tick);
    }

    fn step(&mut self, (kind, host, other, coin): (u8, usize, usize, bool)) {
        match kind {
            0 => self.crash(host),
            1 => self.expire(host),
            2 => self.restart(host),
            3 => self.pass(if coin { 500 } else { 11_000 }),
            _ if !self.may_act(host) => {}
            4 => self.set_status(host, if coin { ServerStatus::Draining } else { ServerStatus::Online }),
            5 | 6 => self.write(host),
            7 => drop(self.save(host)),
            8..=10 => self.offer(host, other),
            11 => self.check_record(host, coin),
            12 => self.see_offer(host),
            13 | 14 => self.claim_what_was_read(host),
            15 | 16 => self.arrive(host, coin),
            17 => self.await_return(host),
            18 => self.take_orphans(host),
            _ => self.reconcile(host),
        }
        self.check();
    }

    /// Asserts that only the registered owner runs the room with a valid lease.
    fn check(&self) {
        for host in (0..HOSTS).filter(|host| self.may_act(*host)) {
            if let Copy::Running { epoch, .. } = self.hosts[host].copy {
                let record = self.record();
                let server_id = &self.hosts[host].server.server_id;
                assert_eq!((record.server_id.as_ref(), record.epoch), (Some(server_id), epoch));
            }
        }
    }

    /// Restarts the servers and lets them complete the migration.
    fn settle(&mut self) {
        for host in 0..HOSTS {
            self.restart(host);
            if !self.may_act(host) {
                self.expire(host);
                self.restart(host);
            }
            self.set_status(host, ServerStatus::Online);
        }
        for _ in 0..8 {
            self.pass(2000);
            for kind in [11, 12, 13, 17, 18, 19, 15] {
                (0..HOSTS).for_each(|host| self.step((kind, host, 0, kind == 11)));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn crashes_leave_one_owner_and_lose_no_saved_state(
        steps in prop::collection::vec((0..20_u8, 0..HOSTS, 0..HOSTS, any::<bool>()), 0..120)
    ) {
        let mut world = World::new();
        for step in steps {
            world.step(step);
        }
        world.settle();
        let running = world.hosts.iter().filter(|host| matches!(host.copy, Copy::Running { .. })).count();
        prop_assert_eq!(running, 1, "{:?} {:?}", world.record(), world.hosts);
        prop_assert!(world.record().migration.is_none());
    }
}
