//! Generated fleets with unequal machines and rooms, whose measures reach the others late.

use std::{collections::VecDeque, time::Duration};

use proptest::prelude::*;
use serde_json::json;
use tokio::time::Instant;

use super::{
    meter::{FULL, Meter, Sample},
    shedding::{ROUND, RoomLoad, Round, Shedder},
};
use crate::{
    model::{Epoch, NewServer, Place, ServerId, ServerLoad, ServerRegistration, encoding::server_keys::LOAD},
    room::usage::RoomTime,
};

const FIVE_MINUTES: u64 = 300;

#[derive(Debug, Clone)]
struct Machine {
    cores: f64,
    /// The cores that each room needs.
    rooms: Vec<f64>,
    /// The cores that it needs whichever rooms it has.
    other_work: f64,
    region: usize,
    /// By how many seconds its measure is late.
    delay: usize,
    fails_restores: bool,
}

struct Room {
    cores: f64,
    moved_at: Option<u64>,
}

struct Server {
    machine: Machine,
    rooms: Vec<Room>,
    record: ServerRegistration,
    meter: Meter,
    shedder: Shedder,
    measures: VecDeque<ServerLoad>,
    /// For how many seconds it has had a full CPU, at most.
    longest_full: u64,
    full_for: u64,
}

#[derive(Debug)]
struct Move {
    second: u64,
    from: usize,
    to: usize,
}

struct Fleet {
    began: Instant,
    servers: Vec<Server>,
    moves: Vec<Move>,
    /// The second of each move that has failed.
    failures: Vec<u64>,
}

fn machine(cores: f64, rooms: usize, room_cores: f64) -> Machine {
    Machine { cores, rooms: vec![room_cores; rooms], other_work: 0.0, region: 0, delay: 1, fails_restores: false }
}

impl Server {
    fn new(number: usize, machine: Machine) -> Self {
        let place = Place::new(Some(format!("r{}", machine.region)), None).unwrap();
        let server = NewServer::new(ServerId::new(format!("s{number}")).unwrap(), "host", 1);
        let server = NewServer { capacity: 10_000, metadata: place.written_to(&server.metadata), ..server };
        Self {
            rooms: machine.rooms.iter().map(|&cores| Room { cores, moved_at: None }).collect(),
            machine,
            record: ServerRegistration::new(&server, Epoch(1), 0),
            meter: Meter::default(),
            shedder: Shedder::default(),
            measures: VecDeque::new(),
            longest_full: 0,
            full_for: 0,
        }
    }

    fn demand(&self) -> f64 {
        (self.machine.other_work + self.rooms.iter().map(|room| room.cores).sum::<f64>()) / self.machine.cores
    }

    fn room_count(&self) -> u32 {
        self.rooms.len().try_into().unwrap()
    }

    fn measure(&mut self, now: Instant) {
        let busy_seconds = self.demand().min(1.0);
        self.full_for = if busy_seconds >= FULL - 1e-9 { self.full_for + 1 } else { 0 };
        self.longest_full = self.longest_full.max(self.full_for);
        self.meter.add(Sample { seconds: 1.0, busy_seconds, rooms: self.room_count().into() }, now);
        let Meter { utilisation, is_overloaded, fits, .. } = self.meter;
        let cores = Some(self.machine.cores);
        self.measures.push_front(ServerLoad { utilisation, is_overloaded, fits, cores, ..ServerLoad::default() });
        self.measures.truncate(self.machine.delay + 1);
    }

    fn published(&self) -> ServerRegistration {
        let metadata = self.record.metadata.with(LOAD, Some(json!(self.measures.back())));
        ServerRegistration { metadata, room_count: self.room_count(), ..self.record.clone() }
    }
}

impl Fleet {
    fn play(machines: Vec<Machine>, seconds: u64) -> Self {
        let servers = machines.into_iter().enumerate().map(|(number, machine)| Server::new(number, machine)).collect();
        let mut fleet = Self { began: Instant::now(), servers, moves: Vec::new(), failures: Vec::new() };
        for second in 1..=seconds {
            let now = fleet.time(second);
            fleet.servers.iter_mut().for_each(|server| server.measure(now));
            if second % ROUND.as_secs() == 0 {
                fleet.play_round(second);
            }
        }
        fleet
    }

    fn time(&self, second: u64) -> Instant {
        self.began + Duration::from_secs(second)
    }

    /// All servers decide on the same records.
    fn play_round(&mut self, second: u64) {
        let records: Vec<_> = self.servers.iter().map(Server::published).collect();
        let mut arrivals = Vec::new();
        for from in 0..self.servers.len() {
            let mut moves = self.plan(from, second, &records);
            let failing = moves.extract_if(.., |(_, to)| self.servers[*to].machine.fails_restores);
            let mut failed: Vec<_> = failing.map(|(_, to)| records[to].server_id.clone()).collect();
            failed.dedup();
            self.failures.extend(failed.iter().map(|_| second));
            let now = self.time(second);
            self.servers[from].shedder.finish(!moves.is_empty(), &failed, &records, now);
            moves.sort_by_key(|(index, _)| std::cmp::Reverse(*index));
            for (index, to) in moves {
                let room = self.servers[from].rooms.remove(index);
                self.check(&Move { second, from, to }, &room);
                self.moves.push(Move { second, from, to });
                arrivals.push((to, Room { moved_at: Some(second), ..room }));
            }
        }
        for (to, room) in arrivals {
            self.servers[to].rooms.push(room);
        }
    }

    /// Returns the index and the target of each room that leaves.
    fn plan(&mut self, from: usize, second: u64, records: &[ServerRegistration]) -> Vec<(usize, usize)> {
        let slowdown = self.servers[from].demand().max(1.0);
        let load_of = |room: &Room| RoomLoad {
            time: RoomTime { used: room.cores / slowdown, needed: room.cores },
            can_move: true,
            moved_at: room.moved_at.map(|second| self.time(second)),
        };
        let rooms: Vec<_> = self.servers[from].rooms.iter().map(load_of).collect();
        let now = self.time(second);
        let Server { shedder, record, measures, .. } = &mut self.servers[from];
        let number = second / ROUND.as_secs();
        let own = &record.server_id;
        let round = Round { number, now, own, load: measures[0], rooms: &rooms, servers: records };
        let mut moves = Vec::new();
        for (target, indexes) in shedder.plan(&round, |_, _| true) {
            let to = records.iter().position(|record| record.server_id == target).unwrap();
            moves.extend(indexes.into_iter().map(|index| (index, to)));
        }
        moves
    }

    /// The rules for each move. `room` has left its server.
    fn check(&self, &Move { second, from, to }: &Move, room: &Room) {
        let source = &self.servers[from];
        assert!(room.moved_at.is_none_or(|last| second >= last + FIVE_MINUTES), "a room moves twice in five minutes");
        assert!(source.longest_full >= 6, "a room leaves a server that was not overloaded");
        assert!(source.rooms.iter().any(|other| other.cores >= room.cores), "the heaviest room leaves");
        assert_eq!(source.machine.region, self.servers[to].machine.region, "a room leaves its region");
    }

    fn last_move(&self) -> u64 {
        self.moves.last().map_or(0, |last| last.second)
    }

    fn highest_demand(&self) -> f64 {
        self.servers.iter().map(Server::demand).fold(0.0, f64::max)
    }
}

/// Up to 100 machines, whose rooms need up to this share of them. A few rooms are far heavier than the others.
fn machines(demand_max: f64) -> impl Strategy<Value = Vec<Machine>> {
    let cores = prop::sample::select(&[0.5, 1.0, 2.0, 4.0, 16.0][..]);
    let weights = prop::collection::vec(prop_oneof![8 => 0.1..1.0, 1 => 1.0..30.0], 0..24);
    let machine = (cores, weights, 0.0..demand_max, 0..2_usize, 0..8_usize).prop_map(
        |(cores, weights, demand, region, delay): (f64, Vec<f64>, f64, _, _)| {
            let scale = demand * cores / weights.iter().sum::<f64>();
            Machine {
                rooms: weights.iter().map(|weight| weight * scale).collect(),
                region,
                delay,
                ..machine(cores, 0, 0.0)
            }
        },
    );
    prop_oneof![6 => prop::collection::vec(machine.clone(), 2..10), 1 => prop::collection::vec(machine, 10..=100)]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: std::env::var("PROPTEST_CASES").map_or(24, |cases| cases.parse().unwrap()),
        max_shrink_time: 20_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn moves_end(machines in machines(1.5)) {
        let fleet = Fleet::play(machines, 6 * FIVE_MINUTES);
        prop_assert!(fleet.last_move() < 4 * FIVE_MINUTES, "{:?}", fleet.moves.last());
    }

    #[test]
    fn nothing_moves_below_an_overload(machines in machines(0.89)) {
        prop_assert!(Fleet::play(machines, 60).moves.is_empty());
    }
}

#[test]
fn added_servers_relieve_three_overloaded_ones_within_half_a_minute() {
    let fleet = Fleet::play([vec![machine(2.0, 100, 0.026); 3], vec![machine(2.0, 0, 0.0); 3]].concat(), 120);
    assert!(fleet.highest_demand() < 0.8 && fleet.last_move() <= 40, "{:?}", fleet.moves.last());
}

#[test]
fn large_servers_do_not_overload_a_small_one() {
    for delay in [1, 8] {
        let fleet = Fleet::play(vec![machine(16.0, 200, 0.1), Machine { delay, ..machine(2.0, 0, 0.0) }], 600);
        assert!(fleet.servers[1].demand() > 0.6 && fleet.servers[1].longest_full == 0);
    }
    let fleet = Fleet::play([vec![machine(16.0, 200, 0.1); 30], vec![machine(2.0, 0, 0.0)]].concat(), 120);
    assert!(fleet.servers[30].demand() > 0.6 && fleet.servers[30].longest_full == 0);
}

#[test]
fn server_that_is_busy_with_other_work_stops_for_minutes() {
    let relay = Machine { other_work: 1.5, ..machine(1.0, 100, 0.000_1) };
    let fleet = Fleet::play(vec![relay, machine(16.0, 0, 0.0)], 190);
    assert!(fleet.last_move() <= 25 && fleet.servers[0].rooms.len() > 40, "{:?}", fleet.moves.last());
}

#[test]
fn moves_that_keep_failing_become_rare() {
    let failing = Machine { fails_restores: true, ..machine(1.0, 0, 0.0) };
    let fleet = Fleet::play([vec![machine(1.0, 4, 0.4)], vec![failing; 10]].concat(), 3600);
    assert_eq!(fleet.failures, [15, 20, 920]);
}

#[test]
fn one_failing_target_does_not_keep_rooms_from_the_others() {
    let failing = Machine { fails_restores: true, ..machine(8.0, 0, 0.0) };
    let fleet = Fleet::play(vec![machine(1.0, 10, 0.13), failing, machine(2.0, 0, 0.0)], 60);
    assert!(fleet.failures.len() == 1 && fleet.highest_demand() < 0.8);
}

#[test]
fn light_rooms_leave_a_giant_but_not_a_server_that_keeps_up() {
    let moved = |giant| {
        let mut crowded = machine(1.0, 4, 0.001);
        crowded.rooms.push(giant);
        Fleet::play(vec![crowded, machine(1.0, 0, 0.0)], 300).moves.len()
    };
    assert_eq!([moved(1.5), moved(0.95)], [4, 0]);
}
