//! Simulated games built on `game::Room`, and their players. A seed produces the same faults with or without a game.
//! `bugs` and `releases` add some of their own.
//!
//! | to understand | read |
//! |---|---|
//! | the rooms of a game, and what its players do | `alarms`, `bank`, `bugs`, `chests`, `letters`, `queue`, `releases`, `results` |
//! | how hooks tell the rules what they do | `observer` |
//! | how players join, repeat requests and come back | `client`, `socket` |
//! | what the registry has stored | `records` |
//! | what operators see | `status` |

mod alarms;
mod bank;
mod bugs;
mod chests;
mod client;
mod letters;
mod observer;
mod queue;
mod records;
mod releases;
mod results;
mod socket;
mod status;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use roomraft::{internals::QueueEntrance, room::DistributedRoomManager};
use tokio::{
    runtime::{Builder, Runtime},
    sync::mpsc,
    time::{Instant, sleep_until},
};

pub(crate) use self::bugs::{Bug, SNAPSHOT_BYTES_MAX};
use self::{observer::Observer, records::Records, socket::Incoming};
use crate::{cluster::Cluster, node::Node, plan::Fault, rules::matches::TWO_SEATS_MS, server::Server, world::World};

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Game {
    /// Players set timers in rooms, and leave.
    Alarms,
    /// Players trigger payments between account rooms, which transfer coins through room-to-room requests. One of the
    /// accounts is a single room.
    Bank,
    /// Some rooms abort the process, panic, fail to restore or outgrow the size limit.
    Bugs,
    /// Rooms that award one prize and then close.
    Chests,
    /// Programs send series of messages to rooms that move, sleep and end.
    Letters,
    /// Parties and single players wait in a queue for matches of two teams.
    Queue,
    /// A second release of the game is deployed node by node, and rolled back.
    Releases,
    /// Matches send their goals and their end to a service whose database is often down.
    Results,
}

impl Game {
    /// Defines the game's room types and queue, if any, on a server.
    pub(crate) fn define(
        self,
        manager: &DistributedRoomManager,
        release: u64,
        server: &Weak<Server>,
        world: &Arc<World>,
    ) -> Option<QueueEntrance> {
        manager.share(Observer::new(Weak::clone(server), Arc::clone(world)));
        match self {
            Self::Alarms => alarms::define(manager),
            Self::Bank => bank::define(manager),
            Self::Bugs => bugs::define(manager),
            Self::Releases => releases::define(manager, release),
            Self::Results => results::define(manager, Arc::clone(world)),
            Self::Chests => chests::define(manager),
            Self::Letters => letters::define(manager),
            Self::Queue => return Some(queue::define(manager)),
        }
        None
    }

    /// Whether all rooms are of types that sleep, and none disposes of itself.
    fn keeps_rooms(self) -> bool {
        matches!(self, Self::Alarms | Self::Bugs | Self::Releases)
    }
}

/// The players of a game. They have a runtime of their own, so they outlive the nodes' processes.
pub(crate) struct Session {
    game: Game,
    shared: Arc<Shared>,
    incoming: mpsc::UnboundedReceiver<Incoming>,
    runtime: Runtime,
    origin: Instant,
}

/// State shared by all players.
struct Shared {
    seed: u64,
    world: Arc<World>,
    nodes: usize,
    faults: Vec<Fault>,
    /// The game continues until every player has completed an operation after this simulation time.
    last_ms: u64,
    records: Mutex<Records>,
    connections: mpsc::UnboundedSender<Incoming>,
}

impl Session {
    /// Starts the players. Only [`Game::Bugs`] uses `bugs`.
    pub(crate) fn new(game: Game, seed: u64, cluster: &Cluster, faults: &[(usize, Fault)], bugs: &[Bug]) -> Self {
        let faults: Vec<Fault> = faults.iter().map(|(_, fault)| fault.clone()).collect();
        let calm_ms = faults.iter().map(|fault| fault.to_ms).max().unwrap_or_default();
        let (connections, incoming) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            seed,
            world: Arc::clone(&cluster.world),
            nodes: cluster.nodes.len(),
            faults,
            last_ms: calm_ms + if game == Game::Queue { TWO_SEATS_MS } else { 0 },
            records: Mutex::new(Records::new(game)),
            connections,
        });
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without threads and files");
        let origin = runtime.block_on(async {
            match game {
                Game::Alarms => alarms::start(&shared),
                Game::Bank => bank::start(&shared),
                Game::Results => results::start(&shared),
                Game::Chests => chests::start(&shared),
                Game::Letters => letters::start(&shared),
                Game::Queue => queue::start(&shared),
                Game::Bugs => bugs::start(&shared, bugs),
                Game::Releases => releases::start(&shared),
            }
            status::start(&shared);
            Instant::now()
        });
        Self { game, shared, incoming, runtime, origin }
    }

    /// Runs the players until `now_ms`, and checks the outputs that players and rooms received.
    pub(crate) fn pass(&mut self, now_ms: u64, nodes: &[Node]) {
        let until = self.origin + Duration::from_millis(now_ms);
        self.runtime.block_on(async { sleep_until(until).await });
        while let Ok(incoming) = self.incoming.try_recv() {
            incoming.accept(nodes);
        }
        let Shared { world, records, .. } = &*self.shared;
        let mut records = records.lock();
        records.read(nodes, world);
        world.check(|rules, _| rules.games.outputs.check(|room| records.has(room)));
        if self.game == Game::Queue {
            queue::check_seats(&self.shared, nodes);
        }
    }

    /// Returns the reason why the game cannot end yet, or `None` if it can.
    pub(crate) fn unfinished(&self, calm_ms: u64) -> Option<String> {
        let waiting = self.shared.waiting();
        let problem = match self.game {
            Game::Alarms => {
                waiting.map(|it| format!("{it} sets no timer")).or_else(|| alarms::unfinished(&self.shared))
            }
            Game::Bank => waiting.map(|it| format!("{it} gets no answer")).or_else(|| bank::unfinished(&self.shared)),
            Game::Chests => waiting.map(|it| format!("{it} wins nothing")).or_else(|| chests::unfinished(&self.shared)),
            Game::Results => {
                waiting.map(|it| format!("{it} cannot score")).or_else(|| results::unfinished(&self.shared))
            }
            Game::Letters => waiting.map(|it| format!("{it} cannot send")),
            Game::Queue => waiting.map(|it| format!("{it} gets no match")),
            Game::Bugs => waiting.map(|it| format!("{it} cannot deposit")),
            Game::Releases => {
                waiting.map(|it| format!("{it} cannot buy")).or_else(|| releases::unfinished(&self.shared))
            }
        };
        problem.or_else(|| self.shared.world.rules(|rules| rules.games.statuses.unfinished(self.shared.nodes, calm_ms)))
    }
}

impl Shared {
    /// Returns a player who has not completed an operation since the faults ended, if any.
    fn waiting(&self) -> Option<String> {
        self.world.rules(|rules| rules.games.service.waiting(self.last_ms))
    }
}
