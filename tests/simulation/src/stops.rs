//! Stops a whole cluster in a random order with random gaps, starts it again, and repeats that.

use rand::{RngExt, rngs::StdRng, seq::SliceRandom};

use crate::{
    chance::dice,
    cluster::{Cluster, Outcome},
    layouts::{Checked, set_distance, settle, wait_for},
    rules::stops::Stops,
};

const ROUNDS: usize = 3;
/// Time limit for a stop without a crash. Less than any timeout of a call or a move.
const STOP_MS: u64 = 4_000;
/// Time limit for a stop after crashes, and for the restores.
const PATIENCE_MS: u64 = 30_000;

/// How and when a node ends.
#[derive(Debug)]
struct End {
    node: usize,
    at_ms: u64,
    crashes: bool,
}

pub(crate) fn run(seed: u64) -> Outcome {
    let mut draws = dice(seed, "stops");
    let nodes = if draws.random_bool(0.3) { 5 } else { 3 };
    let mut cluster = Cluster::new(seed, nodes, draws.random_range(2..24));
    set_distance(&cluster, &(0..nodes).collect::<Vec<_>>(), if draws.random_bool(0.3) { 20 } else { 0 });
    if let Err(problem) = (0..ROUNDS).try_for_each(|_| round(&mut cluster, &mut draws)) {
        cluster.world.fail(&problem);
    }
    cluster.outcome(Vec::new())
}

fn round(cluster: &mut Cluster, draws: &mut StdRng) -> Checked {
    settle(cluster)?;
    cluster.world.rules(|rules| rules.stops = Stops::default());
    let ends = draw(draws, cluster.nodes.len(), cluster.world.now_ms());
    println!("  {ends:?}");
    end_all(cluster, &ends)?;
    for node in &mut cluster.nodes {
        node.downs -= 1;
    }
    wait_for(cluster, "the restore of all rooms", PATIENCE_MS, |cluster| {
        cluster.world.rules(|rules| rules.stops.are_all_restored())
    })
}

/// A step of a stop takes some milliseconds, and a lease a second, so the gaps are of all these sizes.
fn draw(draws: &mut StdRng, nodes: usize, now_ms: u64) -> Vec<End> {
    let mut order: Vec<usize> = (0..nodes).collect();
    order.shuffle(draws);
    let crash_share = if draws.random_bool(0.25) { 0.5 } else { 0.0 };
    let mut at_ms = now_ms + draws.random_range(500..2_000);
    let end = |node| {
        let gap_max_ms = [0, 20, 100, 300, 3_000][draws.random_range(0..5)];
        at_ms += draws.random_range(0..=gap_max_ms);
        End { node, at_ms, crashes: draws.random_bool(crash_share) }
    };
    order.into_iter().map(end).collect()
}

fn end_all(cluster: &mut Cluster, ends: &[End]) -> Checked {
    let limit_ms = if ends.iter().any(|end| end.crashes) { PATIENCE_MS } else { STOP_MS };
    loop {
        let now_ms = cluster.world.now_ms();
        for end in ends.iter().filter(|end| end.at_ms == now_ms) {
            begin(cluster, end);
        }
        let running: Vec<&End> = ends.iter().filter(|end| cluster.nodes[end.node].is_running()).collect();
        cluster.world.rules(|rules| rules.stops.are_changes_kept = 2 * running.len() > ends.len());
        if running.is_empty() {
            return Ok(());
        }
        if let Some(end) = running.iter().find(|end| now_ms > end.at_ms + limit_ms) {
            return Err(format!("s{} has not stopped within {limit_ms} ms", end.node));
        }
        cluster.step();
    }
}

fn begin(cluster: &mut Cluster, end: &End) {
    let node = &mut cluster.nodes[end.node];
    node.downs += 1;
    if end.crashes {
        node.crash(false);
        cluster.world.rules(|rules| rules.stops.crashed.insert(end.node));
    } else if let Some(server) = node.server() {
        server.stop();
    }
}
