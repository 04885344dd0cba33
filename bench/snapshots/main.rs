//! What do the snapshots of a thousand rooms cost?
//!
//! Three Raft node processes own a thousand rooms in total. Each round saves 16 KiB per room as fast as possible. A
//! snapshot counts once it is durable on a quorum. Callers reserve and release seats through the adapter, both during
//! and between rounds. The benchmark then measures disk usage and restarts one node: after a clean stop, and after
//! `kill -9`, which forces a store rebuild. The restart is complete when a linearizable read returns a room's last
//! state.
//!
//! ```sh
//! cargo bench --bench snapshots                        # 120 rounds: an hour's, one each 30 s
//! cargo bench --bench snapshots -- --quick --json      # 10 rounds
//! ```
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod folder;
mod node;

use std::{process::ExitCode, time::Instant};

use bench_support::{
    Options,
    child::{self, Child},
    figures::{Figure, count, maximum, median},
    raft_node::RaftCluster,
};
use folder::Sizes;
use serde_json::{Value, json};

/// Total number of rooms on all nodes.
const ROOMS: usize = 1000;
/// Size of each room's state, in bytes.
const STATE_BYTES: usize = 16 * 1024;
/// How long to measure baseline join latency, with no snapshots being saved.
const QUIET_MS: u64 = 500;
const MEBIBYTE: f64 = 1024.0 * 1024.0;

fn main() -> ExitCode {
    if let Some(role) = child::role() {
        node::serve(&role);
        return ExitCode::SUCCESS;
    }
    bench_support::run("snapshots", &["--rounds", "--callers", "--restarts"], measure)
}

fn measure(options: &Options) -> Vec<Figure> {
    let (rounds, callers) = (options.number("--rounds", 10, 120), options.number("--callers", 16, 16));
    let mut cluster = RaftCluster::start(3);
    let directory = cluster.data_directory(2);
    cluster.ask_all(|number| json!({ "fill": bench_support::share(ROOMS, 3, number) }));
    let before = Sizes::of(&directory);
    let mut figures = Vec::new();
    let (mut rates, mut quiet, mut busy) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=rounds {
        quiet.push(cluster.nodes[0].ask(json!({ "join": callers, "ms": QUIET_MS })));
        let began = Instant::now();
        cluster.nodes[0].order(json!({ "save": round, "join": callers }));
        for node in &mut cluster.nodes[1..] {
            node.order(json!({ "save": round }));
        }
        let answers: Vec<Value> = cluster.nodes.iter_mut().map(Child::answer).collect();
        rates.push(count(ROOMS * STATE_BYTES) / MEBIBYTE / began.elapsed().as_secs_f64());
        busy.extend(answers.into_iter().take(1));
        if round == 1 {
            let after = Sizes::of(&directory);
            figures.push(Figure::alone(
                "growth of the log, a byte of state".to_owned(),
                (after.log - before.log) / count(ROOMS * STATE_BYTES),
                "bytes",
            ));
        }
    }
    figures.push(Figure::alone("saved by three nodes together".to_owned(), median(&rates), "MiB/s"));
    for (name, part) in [("p50", "p50_ms"), ("p99", "p99_ms"), ("longest", "longest_ms")] {
        let of = |answers: &[Value]| {
            let times: Vec<f64> = answers.iter().filter_map(|answer| answer[part].as_f64()).collect();
            if name == "longest" { maximum(&times) } else { median(&times) }
        };
        let case = format!("a seat while all rooms are saved, beside none, {name}");
        figures.push(Figure { case, ours: of(&busy), peer: Some(of(&quiet)), unit: "ms" });
    }
    Sizes::of(&directory).report(&mut figures, &format!("after {rounds} rounds"));
    restarts(&mut cluster, rounds, options.number("--restarts", 2, 5), &mut figures);
    Sizes::of(&directory).report(&mut figures, "after the restarts");
    figures
}

/// Restarts the last node repeatedly, alternating clean stops and kills.
fn restarts(cluster: &mut RaftCluster, version: usize, times: usize, figures: &mut Vec<Figure>) {
    let (mut clean, mut killed) = (Vec::new(), Vec::new());
    for _ in 0..times {
        cluster.nodes[2].ask(json!("stop"));
        clean.push(restart_last(cluster, version));
        killed.push(restart_last(cluster, version));
    }
    figures.push(Figure::alone(
        "from its start until a node is back, after an orderly stop".to_owned(),
        median(&clean),
        "s",
    ));
    figures.push(Figure::alone("from its start until a node is back, after kill -9".to_owned(), median(&killed), "s"));
}

/// Kills the last node and starts it again. Returns the seconds until it has the snapshots of `version`.
fn restart_last(cluster: &mut RaftCluster, version: usize) -> f64 {
    cluster.nodes[2].kill();
    let began = Instant::now();
    cluster.restart(2);
    cluster.nodes[2].ask(json!({ "has": version }));
    began.elapsed().as_secs_f64()
}
