//! Operates a large cluster while players save and wake rooms on the two nodes that keep running.

use std::{
    cell::Cell,
    path::Path,
    time::{Duration, Instant},
};

use bench_support::figures::{count, maximum, median};
use futures_util::future::join_all;
use test_support::player::Player;
use tokio::time::sleep;

use crate::{
    Rows, Stored,
    growth::Store,
    nodes::{Nodes, metric},
    players::{input, leave, member, visit},
    usage::{Process, STOPS, timed},
};

/// The first half saves a room each, and the second half wakes stored rooms.
const PLAYERS: usize = 8;
const PAUSE: Duration = Duration::from_millis(200);
/// The players' waits count for this long after a step, to include its background work.
const AFTERWARDS: Duration = Duration::from_secs(5);
/// Saves of 500 KB, enough to cause a Raft snapshot of a million rooms.
const LARGE_SAVES: usize = 600;

pub async fn run(game: &Path, stored: Stored, rows: &mut Rows) {
    let began = Instant::now();
    let nodes = Nodes::holding(game, stored).await;
    rows.add("setup", &[("state", stored.megabytes(), "MB"), ("time", began.elapsed().as_secs_f64(), "s")]);
    let mut trial = Trial { nodes, rows };
    trial.step("only play", async |_| timed(sleep(AFTERWARDS)).await).await;
    trial.step("300 MB of saves", async |nodes| timed(Box::pin(save_much(nodes))).await).await;
    for (signal, name) in STOPS.into_iter().rev() {
        let restart = async |nodes: &mut Nodes| {
            nodes.measured().stop(signal).await;
            timed(nodes.start_again()).await
        };
        trial.step(name, restart).await;
    }
    trial.step("backup", async |nodes| timed(nodes.back_up_from(0, Path::new("/dev/null"))).await).await;
    trial.step("new node", async |nodes| timed(nodes.add()).await).await;
}

async fn save_much(nodes: &Nodes) {
    let mut player = member(nodes.cluster.any(), "500000-large").await;
    for _ in 0..LARGE_SAVES {
        input(&mut player, "save").await.expect("a save");
    }
    leave(&mut player).await.expect("the player leaves");
}

struct Trial<'a> {
    nodes: Nodes,
    rows: &'a mut Rows,
}

impl Trial<'_> {
    /// Runs `work`, which returns its time in seconds, beside the players.
    async fn step(&mut self, name: &str, work: impl AsyncFnOnce(&mut Nodes) -> f64) {
        let (stored, is_over, before) = (self.nodes.stored, Cell::new(false), self.counters().await);
        let seated = async |number: usize| member(&self.nodes.cluster.nodes[number % 2], &stored.key(number)).await;
        let players = join_all((0..PLAYERS).map(seated)).await.into_iter().enumerate();
        let playing = join_all(players.map(|(number, player)| play(player, number < PLAYERS / 2, stored, &is_over)));
        let working = async {
            let seconds = work(&mut self.nodes).await;
            sleep(AFTERWARDS).await;
            is_over.set(true);
            seconds
        };
        let (played, seconds) = tokio::join!(playing, working);
        let (waits, failures): (Vec<_>, Vec<_>) = played.into_iter().unzip();
        let (waits, after) = (waits.concat(), self.counters().await);
        let [terms, leases, snapshots] = std::array::from_fn(|place| count(after[place] - before[place]));
        let most = |of: fn(&Process) -> f64| self.nodes.processes().map(|process| of(&process)).fold(0.0, f64::max);
        let measured = [
            ("time", seconds, "s"),
            ("median wait", median(&waits), "ms"),
            ("worst wait", maximum(&waits), "ms"),
            ("failed", count(failures.iter().sum()), "actions"),
            ("elections", terms, "terms"),
            ("lost", leases, "leases"),
            ("first node made", snapshots, "Raft snapshots"),
            ("most memory", most(Process::memory), "MB"),
            ("peak memory so far", most(Process::memory_peak), "MB"),
            ("most disk", most(Process::disk), "MB"),
        ];
        self.rows.add(name, &measured);
    }

    /// The term, the leases that the players' nodes have lost, and the first node's Raft snapshots.
    async fn counters(&self) -> [usize; 3] {
        let nodes = &self.nodes.cluster.nodes;
        let lost = join_all(nodes[..2].iter().map(|node| metric(node, "registrations_lost_total"))).await;
        let snapshots = nodes[0].log().matches("made a Raft snapshot").count();
        [metric(&nodes[0], "raft_term").await, lost.iter().sum(), snapshots]
    }
}

/// Returns the milliseconds that each action took, and how many actions failed.
async fn play(mut player: Player, saves: bool, stored: Stored, is_over: &Cell<bool>) -> (Vec<f64>, usize) {
    let (mut waits, mut failures) = (Vec::new(), 0);
    while !is_over.get() {
        let began = Instant::now();
        let result = if saves {
            input(&mut player, "save").await.map(drop)
        } else {
            visit(&mut player, &stored.random_key()).await
        };
        waits.push(began.elapsed().as_secs_f64() * 1000.0);
        failures += usize::from(result.is_err());
        sleep(PAUSE).await;
    }
    // A player who wakes rooms has left already.
    let _ = leave(&mut player).await;
    (waits, failures)
}
