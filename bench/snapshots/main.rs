//! What do the snapshots of a thousand rooms cost?
//!
//! Three Raft node processes own a thousand rooms in total. Each round saves 16 KiB per room as fast as possible. A
//! snapshot counts once it is durable on a quorum. Callers reserve and release seats through the adapter, both during
//! and between rounds. The benchmark `store` measures disk use and restarts.
//!
//! ```sh
//! cargo bench --bench snapshots                        # 120 rounds: an hour's, one each 30 s
//! cargo bench --bench snapshots -- --quick --json      # 10 rounds
//! ```
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod node;

use std::{process::ExitCode, time::Instant};

use bench_support::{
    Options,
    child::{self, Child},
    disk::allocated,
    figures::{Figure, count, maximum, median},
    raft_node::RaftCluster,
};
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
    bench_support::run("snapshots", &["--rounds", "--callers"], measure)
}

fn measure(options: &Options) -> Vec<Figure> {
    let (rounds, callers) = (options.number("--rounds", 10, 120), options.number("--callers", 16, 16));
    let mut cluster = RaftCluster::start(3);
    let log = cluster.data_directory(2).join("log");
    cluster.ask_all(|number| json!({ "fill": bench_support::share(ROOMS, 3, number) }));
    let before = allocated(&log);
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
            figures.push(Figure::alone(
                "growth of the log, a byte of state".to_owned(),
                (allocated(&log) - before) / count(ROOMS * STATE_BYTES),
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
    figures
}
