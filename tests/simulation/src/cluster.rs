//! The simulation's main loop. Advances nodes, players and faults until the cluster has recovered from the last fault.

use std::sync::Arc;

use rand::RngExt;
use roomraft::{
    model::{RoomId, ServerStatus},
    quic::ClusterSecret,
    raft::RaftRole,
    registry::Registry,
};

use crate::{
    chance::dice,
    copies, deployments,
    games::{Bug, Game, Session},
    layouts::set_distance,
    network::Network,
    node::{Common, Node},
    plan::{self, Fault},
    player::Player,
    rules::leases::Situation,
    tcp::Tcp,
    witnesses,
    world::World,
};

/// Time limit for recovery after the last fault.
const RECOVERY_MS: u64 = 30_000;
/// Interval between registry checks.
const LOOK_EVERY_MS: u64 = 250;
/// Limits on the loss rate and jitter of a healthy link.
const GOOD_LOST: f64 = 0.05;
const GOOD_DELAY_US: u64 = 20_000;
/// A link counts as unhealthy for this long after its latency rises, while the nodes adapt their leases.
const MEASURE_MS: u64 = 5_000;

/// The result of a run.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// The injected faults, with their indexes in the plan.
    pub(crate) faults: Vec<(usize, Fault)>,
    pub(crate) nodes: usize,
    pub(crate) passed_ms: u64,
    /// The hash and count of all traced events.
    pub(crate) trace: (u64, u64),
    /// Description of the run's first invariant violation, if any.
    pub(crate) broken: Option<String>,
}

pub(crate) struct Cluster {
    pub(crate) world: Arc<World>,
    pub(crate) network: Arc<Network>,
    pub(crate) tcp: Arc<Tcp>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) players: Vec<Player>,
    /// Whether each node is a voter, as last seen on a leader.
    votes: Vec<bool>,
    /// The game's players, used instead of `players` when a game is selected.
    session: Option<Session>,
    _folder: tempfile::TempDir,
}

/// Runs one seed, with only the faults whose index satisfies `chosen`.
pub(crate) fn run(seed: u64, game: Option<Game>, round_trip_ms: u64, chosen: impl Fn(usize) -> bool) -> Outcome {
    let mut draws = dice(seed, "plan");
    let voters = if draws.random_bool(0.2) { 5 } else { 3 };
    let nodes = if dice(seed, "learners").random_bool(0.3) { voters + 3 } else { voters };
    let (mut faults, mut further) = (plan::draw(&mut draws, nodes), dice(seed, "witnesses"));
    faults.extend(witnesses::draw(&mut further, &faults, nodes));
    let mut for_copies = dice(seed, "copies");
    faults.extend(copies::draw(&mut for_copies, &faults, nodes));
    if game == Some(Game::Releases) {
        faults.extend(deployments::draw(&mut dice(seed, "deployments"), nodes));
    }
    if matches!(game, Some(Game::Bugs | Game::Releases)) {
        faults.extend(plan::draw_wrong_clock(&mut dice(seed, "clock"), &faults, nodes));
    }
    let faults: Vec<_> = faults.into_iter().enumerate().filter(|(number, _)| chosen(*number)).collect();
    let players = if game.is_some() { 0 } else { draws.random_range(2..12) };
    let mut cluster = Cluster::with_game(seed, (nodes, voters), players, game);
    cluster.session = game.map(|game| Session::new(game, seed, &cluster, &faults, &Bug::draw(seed)));
    copies::choose_loners(&cluster, &mut for_copies);
    witnesses::choose_watched(&mut cluster, &mut further);
    set_distance(&cluster, &(0..nodes).collect::<Vec<_>>(), round_trip_ms);
    cluster.run(&faults);
    cluster.outcome(faults)
}

/// Plays a game on three nodes, which fail one after the other.
pub(crate) fn run_outages(seed: u64, game: Game, outage: plan::Outage) -> Outcome {
    run_script(seed, game, plan::each_node(outage, 3))
}

/// Plays the game with bugs on three nodes, without other faults.
pub(crate) fn run_bugs(seed: u64, bugs: &[Bug]) -> Outcome {
    let mut cluster = Cluster::with_game(seed, (3, 3), 0, Some(Game::Bugs));
    cluster.session = Some(Session::new(Game::Bugs, seed, &cluster, &[], bugs));
    witnesses::choose_watched(&mut cluster, &mut dice(seed, "witnesses"));
    cluster.run(&[]);
    cluster.outcome(Vec::new())
}

/// Deploys and rolls back the game with two releases on three nodes. The only other fault is a wrong clock.
pub(crate) fn run_deployment(seed: u64) -> Outcome {
    let mut faults = deployments::draw(&mut dice(seed, "deployments"), 3);
    faults.extend(plan::draw_wrong_clock(&mut dice(seed, "clock"), &faults, 3));
    run_script(seed, Game::Releases, faults)
}

fn run_script(seed: u64, game: Game, faults: Vec<Fault>) -> Outcome {
    let faults: Vec<_> = faults.into_iter().enumerate().collect();
    let mut cluster = Cluster::with_game(seed, (3, 3), 0, Some(game));
    cluster.session = Some(Session::new(game, seed, &cluster, &faults, &Bug::draw(seed)));
    cluster.run(&faults);
    cluster.outcome(faults)
}

/// Creates a temporary directory, in memory if possible, because durability is only simulated.
fn folder() -> std::io::Result<tempfile::TempDir> {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())
}

impl Cluster {
    pub(crate) fn new(seed: u64, nodes: usize, players: usize) -> Self {
        Self::with_game(seed, (nodes, 5), players, None)
    }

    /// A cluster of three voters and some learners.
    pub(crate) fn with_learners(seed: u64, learners: usize, players: usize) -> Self {
        Self::with_game(seed, (3 + learners, 3), players, None)
    }

    /// A cluster of voters in which nobody plays or takes locks.
    pub(crate) fn idle(seed: u64, voters: usize) -> Self {
        Self::with_game(seed, (voters, voters), 0, Some(Game::Chests))
    }

    fn with_game(seed: u64, (nodes, voters_max): (usize, usize), players: usize, game: Option<Game>) -> Self {
        let folder = folder().expect("a folder for the nodes' data");
        let world = Arc::new(World::new(nodes));
        let network = Arc::new(Network::new(Arc::clone(&world), dice(seed, "network")));
        let tcp = Arc::new(Tcp::new(Arc::clone(&world), Arc::clone(&network), dice(seed, "tcp")));
        let common = Common {
            world: Arc::clone(&world),
            network: Arc::clone(&network),
            tcp: Arc::clone(&tcp),
            secret: ClusterSecret::parse("the secret of simulated nodes").expect("long enough"),
            nodes,
            voters_max,
            folder: folder.path().to_owned(),
            game,
        };
        let node = |number| Node::new(number, common.clone(), dice(seed, &format!("node {number}")));
        let player = |number| Player::new(number, Arc::clone(&world), dice(seed, &format!("player {number}")));
        let votes = vec![true; nodes];
        let (nodes, players) = ((0..nodes).map(node).collect(), (0..players).map(player).collect());
        Self { world, network, tcp, nodes, players, votes, session: None, _folder: folder }
    }

    pub(crate) fn outcome(&self, faults: Vec<(usize, Fault)>) -> Outcome {
        let world = &self.world;
        Outcome {
            faults,
            nodes: self.nodes.len(),
            passed_ms: world.now_ms(),
            trace: world.traced(),
            broken: world.broken(),
        }
    }

    fn run(&mut self, faults: &[(usize, Fault)]) {
        let calm_ms = faults.iter().map(|(_, fault)| fault.to_ms).max().unwrap_or_default();
        for now_ms in 1.. {
            for (_, fault) in faults {
                if fault.from_ms == now_ms {
                    copies::before_fault(self, fault, faults);
                }
                if fault.from_ms == now_ms || fault.to_ms == now_ms {
                    fault.kind.switch(fault.from_ms == now_ms, &mut self.nodes);
                }
            }
            self.step();
            let calm_ms = calm_ms.max(self.world.rules(|rules| rules.games.service.disturbed_ms));
            if now_ms % LOOK_EVERY_MS == 0 && now_ms > calm_ms {
                match self.unfinished(calm_ms) {
                    None => return,
                    Some(what) if now_ms > calm_ms + RECOVERY_MS => {
                        self.world.fail(&format!("{} s after the last fault {what}", RECOVERY_MS / 1_000));
                    }
                    Some(_) => {}
                }
            }
            if self.world.broken().is_some() {
                return;
            }
        }
    }

    /// Advances the simulation by one millisecond and checks the invariants.
    pub(crate) fn step(&mut self) {
        let now_ms = self.world.now_ms() + 1;
        self.world.set_now_ms(now_ms);
        self.network.deliver(now_ms * 1_000);
        self.tcp.deliver(now_ms);
        for node in &mut self.nodes {
            node.pass(now_ms);
        }
        for player in &mut self.players {
            player.pass(now_ms, &self.nodes);
        }
        if let Some(session) = &mut self.session {
            session.pass(now_ms, &self.nodes);
        }
        witnesses::observe(self, now_ms);
        let situation = self.situation();
        self.world.check(|rules, now_ms| {
            rules.leases.pass(now_ms - 1, now_ms, &situation);
            Ok(())
        });
        if now_ms.is_multiple_of(LOOK_EVERY_MS) {
            self.look();
        }
    }

    fn situation(&self) -> Situation {
        let all = 0..self.nodes.len();
        let links = |holds: &dyn Fn(usize, usize) -> bool| -> Vec<Vec<bool>> {
            all.clone().map(|from| all.clone().map(|to| holds(from, to)).collect()).collect()
        };
        let is_good = |from, to| {
            let link = self.network.link(from, to);
            let is_measured = link.slowed_ms.is_none_or(|slowed_ms| self.world.now_ms() >= slowed_ms + MEASURE_MS);
            link.cuts == 0 && link.lost <= GOOD_LOST && link.delay_us <= GOOD_DELAY_US && is_measured
        };
        Situation {
            serves: self.nodes.iter().map(|node| node.server().is_some_and(|server| server.keeps_lease())).collect(),
            acts: self
                .nodes
                .iter()
                .map(|node| node.server().is_some_and(|server| server.manager.is_serving()))
                .collect(),
            runs: self.nodes.iter().map(|node| node.server().is_some()).collect(),
            votes: self.votes.clone(),
            reaches: links(&|from, to| self.network.link(from, to).cuts == 0),
            is_good: links(&is_good),
        }
    }

    fn look(&mut self) {
        let statuses = self.nodes.iter().filter_map(|node| node.server()?.adapter.status());
        if let Some(status) = statuses.filter(|status| status.role == RaftRole::Leader).max_by_key(|status| status.term)
        {
            let votes =
                |node| status.members.iter().any(|member| member.voter && member.server_id == format!("s{node}"));
            self.votes = (0..self.nodes.len()).map(votes).collect();
        }
        for node in &self.nodes {
            if let Some(registry) = node.registry() {
                self.world.check(|rules, _| rules.registries.seen(node.number, &registry));
            }
        }
    }

    /// Returns the reason why the cluster has not recovered yet, or `None` if it has.
    fn unfinished(&self, calm_ms: u64) -> Option<String> {
        for node in &self.nodes {
            let name = node.number;
            let Some(server) = node.server() else { return Some(format!("s{name} does not run")) };
            if !server.manager.is_serving() {
                return Some(format!("s{name} takes no players"));
            }
            if self.session.is_none() && server.lock_answered_ms() <= calm_ms {
                return Some(format!("s{name} has got no answer to a request for a lock"));
            }
            let registry = node.registry()?;
            if let Some(problem) = self.missing(&registry) {
                return Some(format!("s{name} knows that {problem}"));
            }
        }
        if let Some(session) = &self.session {
            return session.unfinished(calm_ms);
        }
        // Locks have no queue, so a healthy server may find them held each time.
        if self.nodes.iter().filter_map(Node::server).all(|server| server.locked_ms() <= calm_ms) {
            return Some("no server has got a lock".to_owned());
        }
        let waits = self.players.iter().position(|player| player.played_ms() <= calm_ms);
        waits.map(|player| format!("p{player} is in no room"))
    }

    fn missing(&self, registry: &Registry) -> Option<String> {
        let online = registry.servers().filter(|server| server.status == ServerStatus::Online).count();
        if online < self.nodes.len() {
            return Some(format!("only {online} servers are online"));
        }
        let mut lost = None;
        self.world.check(|rules, _| {
            let exists = |room: &String| RoomId::new(room).is_ok_and(|room| registry.room(&room).is_some());
            lost = rules.rooms.kept().into_iter().find(|room| !exists(room));
            Ok(())
        });
        lost.map(|room| format!("room {room} is gone, although its state was saved"))
    }
}
