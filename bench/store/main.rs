//! What does stored data cost a Raft node?
//!
//! Three processes of `game.rs` start from a generated backup with `--rooms` sleeping rooms of `--bytes` each.
//!
//! | part | measures |
//! |---|---|
//! | `growth` | disk use, starts and memory of a follower, in turns with etcd if `etcd` and `etcdctl` are installed |
//! | `speed` | the rate and CPU time of joins, wakes, messages and confirmed saves |
//! | `large` | only if named: restarts, a new node and a backup while players save |
//!
//! ```sh
//! cargo bench --bench store                                          # 10,000 rooms of 50 KB
//! cargo bench --bench store -- --quick --json                        # 1,000 rooms
//! cargo bench --bench store -- large --rooms 100000                  # needs 30 GB in TMPDIR
//! cargo bench --bench store -- large --rooms 1000000 --bytes 500     # needs 16 GB of memory
//! ```
//! `BENCH_PEER_GAME` names a baseline: `game.rs`, built as an example of another release. `BENCH_GAME` replaces
//! this build's game in the same way; the benchmark itself may then be unoptimised.
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod backup;
mod etcd;
mod game;
mod growth;
mod large;
mod nodes;
mod players;
mod speed;
mod usage;

use std::{env, path::PathBuf, process::ExitCode, time::Duration};

use bench_support::{
    Options,
    figures::{Figure, count, median},
};

use self::{etcd::Values, nodes::Nodes};

/// If this variable is set, the program runs as the game.
const AS_GAME: &str = "BENCH_AS_GAME";

/// The sleeping rooms that a cluster starts with.
#[derive(Clone, Copy)]
pub struct Stored {
    rooms: usize,
    bytes: usize,
}

impl Stored {
    /// The key of a room. All keys have the same length.
    fn key(self, number: usize) -> String {
        format!("{}-{number:08}", self.bytes)
    }

    fn random_key(self) -> String {
        self.key(rand::random_range(0..self.rooms))
    }

    fn megabytes(self) -> f64 {
        count(self.rooms) * count(self.bytes) / 1e6
    }
}

/// The measurements of one system, in all turns.
#[derive(Default)]
pub struct Rows(Vec<(String, Vec<f64>, &'static str)>);

impl Rows {
    /// Records the measurements of one step, and prints them as progress.
    fn add(&mut self, step: &str, measured: &[(&str, f64, &'static str)]) {
        let shown: Vec<_> = measured.iter().map(|(name, value, unit)| format!("{name} {value:.2} {unit}")).collect();
        eprintln!("{step}: {}", shown.join("; "));
        for (name, value, unit) in measured {
            let case = format!("{step}: {name}");
            match self.0.iter_mut().find(|row| row.0 == case) {
                Some(row) => row.1.push(*value),
                None => self.0.push((case, vec![*value], unit)),
            }
        }
    }

    fn figures(&self, prefix: &str, peer: &Self) -> impl Iterator<Item = Figure> {
        self.0.iter().map(move |(case, values, unit)| {
            let peer = peer.0.iter().find(|row| row.0 == *case).map(|row| median(&row.1));
            Figure { case: format!("{prefix}{case}"), ours: median(values), peer, unit }
        })
    }
}

fn main() -> ExitCode {
    if env::var_os(AS_GAME).is_some() {
        game::main().expect("the game runs");
        return ExitCode::SUCCESS;
    }
    let pairs = ["--rooms", "--bytes", "--turns", "--seconds"];
    bench_support::run("store", &pairs, |options| bench_support::runtime().block_on(measure(options)))
}

async fn measure(options: &Options) -> Vec<Figure> {
    let stored =
        Stored { rooms: options.number("--rooms", 1_000, 10_000), bytes: options.number("--bytes", 50_000, 50_000) };
    let duration = Duration::from_secs(options.number("--seconds", 1, 3) as u64);
    let own = env::var_os("BENCH_GAME").map_or_else(|| env::current_exe().expect("this program"), PathBuf::from);
    let games: Vec<_> = [own].into_iter().chain(env::var_os("BENCH_PEER_GAME").map(PathBuf::from)).collect();
    let [mut ours, mut peer, mut etcd] = <[Rows; 3]>::default();
    for _ in 0..options.number("--turns", 1, 1) {
        for (game, rows) in games.iter().zip([&mut ours, &mut peer]) {
            eprintln!("{}", game.display());
            if options.wants("growth") {
                growth::run(async |stored| Nodes::holding(game, stored).await, stored, rows).await;
            }
            if options.wants("speed") {
                speed::run(&Nodes::holding(game, stored).await, duration, rows).await;
            }
            if options.names("large") {
                Box::pin(large::run(game, stored, rows)).await;
            }
        }
        if options.wants("growth") && etcd::is_installed() {
            eprintln!("etcd");
            growth::run(Values::holding, stored, &mut etcd).await;
        }
    }
    ours.figures("", &peer).chain(etcd.figures("etcd, ", &Rows::default())).collect()
}
