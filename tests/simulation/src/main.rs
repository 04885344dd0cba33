//! Simulates whole clusters: real nodes, rooms and players in one thread on virtual time, with faults from a seed.
//!
//! ```text
//! simulation play --seeds 100       plays seeds, each twice; prints those that break a rule
//! simulation run 17                 plays one seed; with --log debug it shows what the nodes log
//! simulation run 17 --game bank     plays its faults with a game; `play` and `shrink` take that too
//! simulation shrink 17              finds the faults of a failing seed that are needed
//! ```
//!
//! | to understand | read |
//! |---|---|
//! | which faults there are, and how they are drawn | `plan` |
//! | scripted runs on wide-area networks | `layouts` |
//! | how soon one connection is back after a cut | `redials` |
//! | standbys: their faults, and nodes without them | `copies` |
//! | fast failover: its faults, scripted runs and TCP | `witnesses`, `deaths`, `tcp` |
//! | what must always hold | `rules` |
//! | a run from its beginning to its end | `cluster` |
//! | how a node runs, is paused and crashes | `node`, `machine`, `network` |
//! | what players and servers do meanwhile | `player`, `hall`, `lock_user`, `server` |
//! | the bank, the chests and the queue | `games` |
//! | why a seed always gives the same run | `chance` |
//!
//! **Real** are the adapter, openraft, QUIC with its encryption, the log with its files, sled, leases, room manager and
//! rooms. **Simulated** are time, randomness, the network, and when something is durable. What this cannot find is listed
//! in `.github/CONTRIBUTING.md`.

mod campaign;
mod chance;
mod cluster;
mod copies;
mod deaths;
mod games;
mod hall;
mod layouts;
mod lock_user;
mod log;
mod machine;
mod network;
mod node;
mod plan;
mod player;
mod redials;
mod rules;
mod server;
mod tcp;
mod witnesses;
mod world;

use std::{num::NonZeroUsize, process::ExitCode, sync::Arc};

use clap::{Parser, Subcommand};
use parking_lot::Mutex;

#[derive(Debug, Parser)]
#[command(about = "Simulates whole clusters of roomraft, with faults drawn from a seed")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Plays many seeds, each twice, and prints those that fail.
    Play(campaign::Options),
    /// Plays one seed and prints what became of it.
    Run(Run),
    /// Plays a failing seed with fewer and fewer faults, as long as it still fails.
    Shrink {
        /// The seed.
        seed: u64,
        /// The game with which it fails.
        #[arg(long)]
        game: Option<games::Game>,
    },
}

#[derive(Debug, clap::Args)]
struct Run {
    /// The seed.
    seed: u64,
    /// Only these of its faults, by their numbers from 0. Without a number it has none.
    #[arg(long, num_args = 0..=1, value_delimiter = ',')]
    only: Option<Vec<usize>>,
    /// Plays the random faults with this game instead of halls and locks.
    #[arg(long, conflicts_with_all = ["layout", "death", "bad_links", "redials"])]
    game: Option<games::Game>,
    /// Plays the game with this fault on each node in turn, instead of random faults.
    #[arg(long, requires = "game", conflicts_with_all = ["only", "round_trip_ms"])]
    each_node: Option<plan::Outage>,
    /// Plays this wide-area layout instead of random faults.
    #[arg(long, conflicts_with = "only")]
    layout: Option<layouts::Layout>,
    /// Plays this scenario of fast failover instead.
    #[arg(long, conflicts_with_all = ["only", "layout", "round_trip_ms"])]
    death: Option<deaths::Scenario>,
    /// Plays so many seconds of cut, slow and lossy links with fast failover instead.
    #[arg(long, value_name = "SECONDS", conflicts_with_all = ["only", "layout", "round_trip_ms", "death"])]
    bad_links: Option<u64>,
    /// Cuts one link so many times instead, and measures how soon its two ends are connected again.
    #[arg(long, value_name = "CUTS", conflicts_with_all = ["only", "layout", "death", "bad_links"])]
    redials: Option<NonZeroUsize>,
    /// Plays the random faults or the cuts with this steady round trip between all nodes.
    #[arg(long, default_value_t = 0, conflicts_with = "layout")]
    round_trip_ms: u64,
    /// Shows what the nodes log, from this level on: error, warn, info, debug or trace.
    #[arg(long)]
    log: Option<tracing::Level>,
}

fn main() -> ExitCode {
    let succeeded = match Arguments::parse().command {
        Command::Play(options) => campaign::play(&options),
        Command::Run(options) => run(options),
        Command::Shrink { seed, game } => campaign::shrink(seed, game),
    };
    if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Plays one seed on a new thread, which has taken no randomness yet.
fn run(options: Run) -> bool {
    let Run { seed, only, game, each_node, layout, death, bad_links, redials, round_trip_ms, log } = options;
    if let Some(level) = log {
        log::show(level);
    }
    chance::seed(seed);
    // A task that panics ends alone: without this, the run would go on.
    let panics = Arc::new(Mutex::new(None));
    let first = Arc::clone(&panics);
    std::panic::set_hook(Box::new(move |panic| {
        first.lock().get_or_insert_with(|| panic.to_string());
    }));
    let played = std::thread::spawn(move || {
        roomraft::raft::internals::do_everything_here();
        match (layout, death, bad_links, redials) {
            (Some(layout), ..) => layouts::run(seed, layout),
            (_, Some(scenario), ..) => deaths::run(seed, scenario),
            (.., Some(seconds), _) => deaths::run_bad_links(seed, seconds),
            (.., Some(cuts)) => redials::run(seed, round_trip_ms, cuts),
            _ if let Some((game, outage)) = game.zip(each_node) => cluster::run_outages(seed, game, outage),
            _ => cluster::run(seed, game, round_trip_ms, |number| {
                only.as_ref().is_none_or(|only| only.contains(&number))
            }),
        }
    });
    if log::wait_for(&played).is_err() {
        println!("seed {seed}: the nodes are busy without end, and time stands still");
        return false;
    }
    let played = played.join();
    if let Some(panic) = panics.lock().take() {
        println!("seed {seed}: {panic}");
        return false;
    }
    let Ok(outcome) = played else { return false };
    campaign::report(seed, &outcome);
    outcome.broken.is_none()
}
