//! Measures join cost, idle cost and failover with many or distant servers.
//!
//! | part | runs |
//! |---|---|
//! | `redis` | 3, 30 and 100 `roomraft node` processes on one Redis, with WebSocket players |
//! | `raft` | 3, 10 and 30 processes as one Raft cluster |
//! | `far` | three Raft nodes 150 ms apart; three servers 150 ms from their Redis |
//! | `thousand` | 30 and 1,000 room managers in six processes, on one Redis |
//! | `cluster` | the same on a Redis Cluster of three masters with a replica each |
//!
//! ```sh
//! cargo bench --bench fleet -- redis --quick
//! cargo bench --bench fleet -- raft --servers 20 --turns 1
//! BENCH_PEER=path/to/another/roomraft cargo bench --bench fleet -- --json
//! ```
//! `BENCH_PEER` names a baseline binary for `redis` and `raft`, such as an optimised build of the last release. The
//! benchmark needs `redis-server`. `thousand` and `cluster` also need `ulimit -n 8192`.
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod far;
mod players;
mod processes;
mod thousand;
mod usage;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use bench_support::{
    Options,
    figures::{Figure, median},
};

/// The name, value and unit of each measurement. All runs of a case have the same rows.
type Rows = Vec<(&'static str, f64, &'static str)>;

fn main() -> ExitCode {
    if let Some(role) = bench_support::child::role() {
        thousand::serve(&role);
        return ExitCode::SUCCESS;
    }
    bench_support::run("fleet", &["--servers", "--turns", "--seconds", "--round-trip-ms", "--lease-ms"], measure)
}

fn measure(options: &Options) -> Vec<Figure> {
    let (runtime, mut figures) = (bench_support::runtime(), Vec::new());
    let (turns, seconds) = (options.number("--turns", 1, 3), options.number("--seconds", 4, 12));
    let peer = std::env::var_os("BENCH_PEER").map(PathBuf::from);
    let sizes = |part: &str, usual: &[usize]| match options.number("--servers", 0, 0) {
        _ if !options.wants(part) => Vec::new(),
        0 => usual.to_vec(),
        servers => vec![servers],
    };
    for (backend, usual) in [("redis", [3, 30, 100]), ("raft", [3, 10, 30])] {
        let mut runs: Vec<_> = sizes(backend, &usual).into_iter().map(|size| (size, Vec::new(), Vec::new())).collect();
        for _ in 0..turns {
            for (servers, ours, theirs) in &mut runs {
                let run = |program| runtime.block_on(processes::run(backend, *servers, program, seconds));
                ours.push(run(None));
                theirs.extend(peer.as_deref().map(|peer| run(Some(peer))));
            }
        }
        for (servers, ours, theirs) in runs {
            figures.extend(medians(&format!("{backend}/servers={servers}"), &ours, &theirs));
        }
    }
    let round_trip = Duration::from_millis(options.number("--round-trip-ms", 150, 150) as u64);
    for backend in ["raft", "redis"].into_iter().filter(|_| options.wants("far")) {
        let runs: Vec<Rows> = (0..turns).map(|_| runtime.block_on(far::run(backend, round_trip, seconds))).collect();
        figures.extend(medians(&format!("far/{backend}"), &runs, &[]));
    }
    let lease_ms = options.number("--lease-ms", 5_000, 5_000);
    for (name, is_cluster) in [("thousand", false), ("cluster", true)] {
        for servers in sizes(name, &[30, 1_000]) {
            let runs: Vec<Rows> = (0..turns).map(|_| thousand::run(servers, is_cluster, lease_ms, seconds)).collect();
            figures.extend(medians(&format!("{name}/managers={servers}"), &runs, &[]));
        }
    }
    figures
}

/// Returns the median of each row. Failures are summed instead: a median would hide them.
fn medians(case: &str, ours: &[Rows], theirs: &[Rows]) -> Vec<Figure> {
    let rows = ours.first().into_iter().flatten().enumerate();
    rows.map(|(row, (name, _, unit))| {
        let of = |runs: &[Rows]| {
            let values: Vec<f64> = runs.iter().map(|run| run[row].1).collect();
            if *unit == "in all runs" { values.iter().sum() } else { median(&values) }
        };
        Figure { case: format!("{case}/{name}"), ours: of(ours), peer: (!theirs.is_empty()).then(|| of(theirs)), unit }
    })
    .collect()
}
