//! Measures the impact of a server failure on players, and the steady-state cost of failover support.
//!
//! | part | measures |
//! |---|---|
//! | `players` | on Raft with fast failover: each stage from `kill -9` until the last player has reconnected |
//! | `lost` | on Raft with default settings: how much play a `kill -9` undoes |
//! | `redis` | both on Redis with its default lease |
//! | `cpu` | the servers' CPU time for 20 arenas of 20 players |
//! | `fleet` | the CPU time of one server among 3 and among 100, with fast failover |
//! | `drain` | the longest silence of each player while its room's server shuts down gracefully |
//! | `many` | a leader with many rooms is killed; only if it is named |
//! | `power` | a power loss beside a `kill -9`, for direct and relayed players; only if it is named |
//!
//! ```sh
//! cargo build --release --example arena                  # for `cpu`
//! cargo bench --profile release --bench failover         # 20 kills for each row
//! cargo bench --profile release --bench failover -- players --kills 5 --rooms 90 --json
//! cargo bench --profile release --bench failover -- many --many-rooms 20000
//! ```
//! `BENCH_PEER` names a baseline `roomraft` binary, such as the last release, and `BENCH_PEER_ARENA` names its
//! `arena` example. The baseline runs in alternate turns, without fast failover. `redis` and `fleet` need
//! `redis-server`, and `power` needs `ip` and user namespaces. The benchmark fails if a room or its state is lost, or a
//! player does not reconnect.
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod cost;
mod drain;
mod guest;
mod loss;
mod many;
mod players;
mod power;
mod round;
mod servers;
mod watch;

use std::{
    env,
    process::ExitCode,
    time::{Duration, Instant},
};

use bench_support::{
    Options,
    figures::{Figure, maximum, median},
};
use test_support::lan;

use servers::{Backend, Build};

/// Samples from this build and from the optional baseline build (`peer`).
pub struct Compared<T> {
    pub ours: Vec<T>,
    pub peer: Vec<T>,
}

impl<T> Compared<T> {
    const fn new() -> Self {
        Self { ours: Vec::new(), peer: Vec::new() }
    }

    fn of(&mut self, build: &Build) -> &mut Vec<T> {
        if build.is_peer { &mut self.peer } else { &mut self.ours }
    }

    fn figure(&self, case: String, unit: &'static str, value: impl Fn(&[T]) -> f64) -> Figure {
        Figure { case, ours: value(&self.ours), peer: (!self.peer.is_empty()).then(|| value(&self.peer)), unit }
    }

    /// Returns the median and maximum of the duration that `time` extracts from each sample.
    fn times(&self, case: &str, time: impl Fn(&T) -> Duration) -> [Figure; 2] {
        let all = |samples: &[T]| samples.iter().map(|sample| millis(time(sample))).collect::<Vec<_>>();
        [
            self.figure(format!("{case}, median"), "ms", |samples| median(&all(samples))),
            self.figure(format!("{case}, worst"), "ms", |samples| maximum(&all(samples))),
        ]
    }
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

fn main() -> ExitCode {
    if env::args().any(|argument| argument == "power") && env::var_os(lan::INSIDE).is_none() {
        let status = lan::this_program_inside().args(env::args_os().skip(1)).status().expect("unshare starts");
        return if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    let mut broken = Vec::new();
    let pairs = ["--kills", "--rooms", "--warm-seconds", "--turns", "--seconds", "--servers", "--many-rooms"];
    let done = bench_support::run("failover", &pairs, |options| {
        let (runtime, mut figures) = (bench_support::runtime(), Vec::new());
        let parts =
            ["players", "lost", "redis", "cpu", "fleet", "drain"].into_iter().filter(|part| options.wants(part));
        for part in parts.chain(["many", "power"].into_iter().filter(|part| options.names(part))) {
            let began = Instant::now();
            figures.extend(runtime.block_on(measure(part, options, &mut broken)));
            eprintln!("{part} took {} s", began.elapsed().as_secs());
        }
        figures
    });
    for fault in &broken {
        eprintln!("BROKEN: {fault}");
    }
    if broken.is_empty() { done } else { ExitCode::FAILURE }
}

async fn measure(part: &str, options: &Options, broken: &mut Vec<String>) -> Vec<Figure> {
    let builds = Build::nodes();
    let (kills, rooms) = (options.number("--kills", 2, 20), options.number("--rooms", 30, 30));
    // In a full run, the warm-up is longer than the default snapshot interval.
    let warm = Duration::from_secs(options.number("--warm-seconds", 2, 31) as u64);
    let window = Duration::from_secs(options.number("--seconds", 2, 6) as u64);
    match part {
        "players" => players::on_raft(&builds, kills, rooms, broken).await,
        "lost" => loss::figures("Raft", &loss::measure(&builds, Backend::Raft, kills, warm, broken).await),
        "redis" => {
            let losses = loss::measure(&builds, Backend::Redis, kills, warm, broken).await;
            let mut figures = loss::figures("Redis", &losses);
            // The baseline runs without fast failover, so reuse its reconnect times from `losses`.
            let peer = losses.peer.iter().map(|loss| loss.back).collect();
            let back = Compared { ours: players::on_redis(&builds[0], kills, rooms, broken).await, peer };
            figures.extend(back.times("Redis, fast failover: last player back", |time| *time));
            figures
        }
        "cpu" => cost::of_arenas(&Build::arenas(), options.number("--turns", 1, 3), window).await,
        "fleet" => cost::of_fleets(&builds, options.number("--servers", 10, 100), window).await,
        "drain" => drain::measure(&builds, kills, broken).await,
        "power" => power::measure(&builds, kills).await,
        _ => many::measure(options.number("--many-rooms", 2_000, 20_000)).await,
    }
}
