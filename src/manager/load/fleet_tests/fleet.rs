//! Plays a fleet second by second, and checks the rules of each move.

use std::{cmp::Reverse, time::Duration};

use proptest::prelude::ProptestConfig;
use tokio::time::Instant;

use super::{
    super::shedding::{Moves, ROUND, RoomLoad, Round},
    server::{Machine, Room, Server, room_type},
};
use crate::{
    model::{PlayerId, Preferences, RoutingRequest, ServerId, ServerRegistration},
    room::usage::RoomTime,
    routing::{Draw, LoadBalancedRouter, Router, best_for_group},
};

pub(super) const FIVE_MINUTES: u64 = 300;

pub(super) fn config() -> ProptestConfig {
    ProptestConfig {
        cases: std::env::var("PROPTEST_CASES").map_or(24, |cases| cases.parse().unwrap()),
        max_shrink_time: 20_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

/// How players get a new room.
#[derive(Debug, Clone, Copy)]
pub(super) enum Entry {
    Join,
    Queue,
}

pub(super) struct Fleet {
    began: Instant,
    pub(super) second: u64,
    pub(super) servers: Vec<Server>,
    /// The second of each move.
    pub(super) moves: Vec<u64>,
    /// The second of each move that has failed.
    pub(super) failures: Vec<u64>,
}

impl Fleet {
    pub(super) fn new(machines: Vec<Machine>) -> Self {
        let began = Instant::now();
        let servers = machines.into_iter().enumerate().map(|(number, machine)| Server::new(number, machine, began));
        Self { began, second: 0, servers: servers.collect(), moves: Vec::new(), failures: Vec::new() }
    }

    pub(super) fn play(machines: Vec<Machine>, seconds: u64) -> Self {
        let mut fleet = Self::new(machines);
        fleet.wait(seconds);
        fleet
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.second += 1;
            let mut relayed_cores = vec![0.0; self.servers.len()];
            self.relayed().for_each(|room| relayed_cores[room.gateway] += room.cores);
            let now = self.time(self.second);
            for (server, cores) in self.servers.iter_mut().zip(relayed_cores) {
                server.relayed_cores = cores;
                server.measure(now);
            }
            if self.second.is_multiple_of(ROUND.as_secs()) {
                self.play_round();
            }
        }
    }

    /// The rooms that do not run on their players' gateway.
    pub(super) fn relayed(&self) -> impl Iterator<Item = &Room> {
        let servers = self.servers.iter().enumerate();
        servers.flat_map(|(number, server)| server.rooms.iter().filter(move |room| room.gateway != number))
    }

    pub(super) fn records(&self) -> Vec<ServerRegistration> {
        self.servers.iter().map(Server::published).collect()
    }

    /// Places a room as its gateway or a queue would. Returns its server, unless none has capacity.
    pub(super) fn begin_room(&mut self, gateway: usize, cores: f64, entry: Entry) -> Option<usize> {
        let records = self.records();
        let local = &records[gateway].server_id;
        let candidates = match entry {
            Entry::Join => {
                let request = RoutingRequest::new(PlayerId::new("ada").unwrap());
                LoadBalancedRouter::default().candidates(&request, &records, local, Draw { turn: 0, entropy: 0 })
            }
            Entry::Queue => {
                let player = Preferences { preferred_server_id: Some(local.clone()), ..Preferences::default() };
                best_for_group(&[player.clone(), player], &room_type(), &records)
            }
        };
        let owner = self.number_of(candidates.first()?);
        self.servers[owner].add_room(Room { cores, gateway, moved_at: None });
        Some(owner)
    }

    fn number_of(&self, server_id: &ServerId) -> usize {
        self.servers.iter().position(|server| server.record.server_id == *server_id).unwrap()
    }

    fn time(&self, second: u64) -> Instant {
        self.began + Duration::from_secs(second)
    }

    /// All servers decide on the same records.
    fn play_round(&mut self) {
        let records = self.records();
        let mut arrivals = Vec::new();
        for from in 0..self.servers.len() {
            let mut moved = self.plan(from, &records);
            let failing = moved.extract_if(.., |to, _| self.servers[self.number_of(to)].machine.fails_restores);
            let failed: Vec<_> = failing.map(|(to, _)| to).collect();
            self.failures.extend(failed.iter().map(|_| self.second));
            for moves in moved.values_mut() {
                moves.truncate(self.servers[from].machine.moves_max);
            }
            let now = self.time(self.second);
            self.servers[from].shedder.finish(&moved, &failed, &records, now);
            let mut leaving = Vec::new();
            for (to, moves) in &moved {
                leaving.extend(moves.iter().map(|planned| (planned.room, self.number_of(to))));
            }
            leaving.sort_by_key(|(index, _)| Reverse(*index));
            for (index, to) in leaving {
                let room = self.servers[from].remove_room(index);
                self.check_move(from, to, &room);
                self.moves.push(self.second);
                arrivals.push((to, Room { moved_at: Some(self.second), ..room }));
            }
        }
        for (to, room) in arrivals {
            self.servers[to].add_room(room);
        }
    }

    fn plan(&mut self, from: usize, records: &[ServerRegistration]) -> Moves {
        let source = &self.servers[from];
        let slowdown = source.demand().max(1.0);
        let load_of = |room: &Room| RoomLoad {
            time: RoomTime { used: room.cores / slowdown, needed: room.cores },
            can_move: true,
            moved_at: room.moved_at.map(|second| self.time(second)),
        };
        let rooms: Vec<_> = source.rooms.iter().map(load_of).collect();
        let round = Round {
            number: self.second / ROUND.as_secs(),
            now: self.time(self.second),
            own: &records[from].server_id,
            load: source.measures[0],
            rooms: &rooms,
            servers: records,
        };
        self.servers[from].shedder.plan(&round, |_, _| true)
    }

    /// `room` has left its server.
    fn check_move(&self, from: usize, to: usize, room: &Room) {
        let source = &self.servers[from];
        let has_rested = room.moved_at.is_none_or(|last| self.second >= last + FIVE_MINUTES);
        assert!(has_rested, "a room moves twice in five minutes");
        assert!(source.longest_full >= 6, "a room leaves a server that was not overloaded");
        assert!(source.rooms.iter().any(|other| other.cores >= room.cores), "the heaviest room leaves");
        assert_eq!(source.machine.region, self.servers[to].machine.region, "a room leaves its region");
    }

    pub(super) fn last_move(&self) -> u64 {
        self.moves.last().copied().unwrap_or(0)
    }

    pub(super) fn highest_demand(&self) -> f64 {
        self.servers.iter().map(Server::demand).fold(0.0, f64::max)
    }
}
