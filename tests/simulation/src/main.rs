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
//! | how late learners may be | `learners` |
//! | which voters get repeated saves later | `spares` |
//! | how soon one connection is back after a cut | `redials` |
//! | standbys: their faults, and nodes without them | `copies` |
//! | fast failover: its faults, scripted runs and TCP | `witnesses`, `deaths`, `tcp` |
//! | disks that hang, and a start on a slow one | `disks` |
//! | stops of a whole cluster | `stops` |
//! | what must always hold | `rules` |
//! | a run from its beginning to its end | `cluster` |
//! | how a node runs, is paused and crashes | `node`, `kill_switch`, `machine`, `network` |
//! | what players and servers do meanwhile | `player`, `hall`, `lock_user`, `server` |
//! | the games, and how their releases are deployed | `games`, `deployments` |
//! | why a seed always gives the same run | `chance` |
//!
//! The adapter, openraft, QUIC with encryption, the log files, sled, leases, the room manager and rooms are **real**.
//! Time, randomness, the network and durability are **simulated**. `.github/CONTRIBUTING.md` lists the limitations.

mod campaign;
mod chance;
mod cluster;
mod copies;
mod deaths;
mod deployments;
mod disks;
mod games;
mod hall;
mod kill_switch;
mod layouts;
mod learners;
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
mod spares;
mod stops;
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
    /// Runs many seeds twice each, and prints those that fail.
    Play(campaign::Options),
    /// Runs one seed and prints the result.
    Run(Run),
    /// Reduces a failing seed to the faults needed for the failure.
    Shrink {
        /// The seed.
        seed: u64,
        /// The game with which the seed fails.
        #[arg(long)]
        game: Option<games::Game>,
    },
}

#[derive(Debug, clap::Args)]
struct Run {
    /// The seed.
    seed: u64,
    /// Injects only the faults with these zero-based indexes, or none if no index is given.
    #[arg(long, num_args = 0..=1, value_delimiter = ',')]
    only: Option<Vec<usize>>,
    /// Runs this game instead of the default room and lock workload.
    #[arg(long, conflicts_with_all = ["layout", "death", "bad_links", "redials"])]
    game: Option<games::Game>,
    /// Injects this fault on each node in turn, instead of random faults.
    #[arg(long, requires = "game", conflicts_with_all = ["only", "round_trip_ms"])]
    each_node: Option<plan::Outage>,
    /// Plays the game `bugs` with these bugs, and without other faults.
    #[arg(long, value_delimiter = ',', conflicts_with_all = ["game", "only", "layout", "death", "bad_links", "redials"])]
    bugs: Vec<games::Bug>,
    /// Plays the game `releases` with only its deployments and a wrong clock.
    #[arg(long, conflicts_with_all = ["game", "bugs", "only", "layout", "death", "bad_links", "redials"])]
    deployment: bool,
    /// Stops and restarts the whole cluster several times, instead of random faults.
    #[arg(long, conflicts_with_all = ["game", "bugs", "deployment", "only", "layout", "death", "bad_links", "redials", "round_trip_ms"])]
    stops: bool,
    /// Runs this wide-area layout instead of random faults.
    #[arg(long, conflicts_with = "only")]
    layout: Option<layouts::Layout>,
    /// Checks how late the nodes are in a cluster with learners, instead of random faults.
    #[arg(long, conflicts_with_all = ["game", "bugs", "only", "layout", "death", "bad_links", "redials", "round_trip_ms"])]
    learners: bool,
    /// Checks the speed of repeated saves and their spares among this many voters, instead of random faults.
    #[arg(long, value_name = "VOTERS", conflicts_with_all = ["game", "bugs", "only", "layout", "death", "bad_links", "redials", "round_trip_ms"])]
    spares: Option<usize>,
    /// Runs this scenario of hung or slow disks instead of random faults.
    #[arg(long, conflicts_with_all = ["game", "bugs", "deployment", "stops", "learners", "only", "layout", "death", "bad_links", "redials", "round_trip_ms"])]
    disks: Option<disks::Scenario>,
    /// Runs this fast failover scenario instead of random faults.
    #[arg(long, conflicts_with_all = ["only", "layout", "round_trip_ms"])]
    death: Option<deaths::Scenario>,
    /// Runs fast failover over cut, slow and lossy links for this many seconds.
    #[arg(long, value_name = "SECONDS", conflicts_with_all = ["only", "layout", "round_trip_ms", "death"])]
    bad_links: Option<u64>,
    /// Cuts one link this many times, and measures the time to reconnect.
    #[arg(long, value_name = "CUTS", conflicts_with_all = ["only", "layout", "death", "bad_links"])]
    redials: Option<NonZeroUsize>,
    /// Base round-trip time between all nodes, for random faults and link cuts.
    #[arg(long, default_value_t = 0, conflicts_with = "layout")]
    round_trip_ms: u64,
    /// Prints the nodes' logs at this level: error, warn, info, debug or trace.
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

/// Runs one seed on a new thread, whose random stream is still unused.
fn run(options: Run) -> bool {
    let Run { seed, only, game, each_node, bugs, layout, death, bad_links, redials, round_trip_ms, log, .. } = options;
    if let Some(level) = log {
        log::show(level);
    }
    chance::seed(seed);
    // Tokio catches task panics, so record them here to fail the run.
    let panics = Arc::new(Mutex::new(None));
    let first = Arc::clone(&panics);
    std::panic::set_hook(Box::new(move |panic| {
        first.lock().get_or_insert_with(|| panic.to_string());
    }));
    let played = std::thread::spawn(move || {
        roomraft::internals::do_everything_here();
        match (layout, death, bad_links, redials) {
            (Some(layout), ..) => layouts::run(seed, layout),
            (_, Some(scenario), ..) => deaths::run(seed, scenario),
            (.., Some(seconds), _) => deaths::run_bad_links(seed, seconds),
            (.., Some(cuts)) => redials::run(seed, round_trip_ms, cuts),
            _ if !bugs.is_empty() => cluster::run_bugs(seed, &bugs),
            _ if let Some(scenario) = options.disks => disks::run(seed, scenario),
            _ if options.stops => stops::run(seed),
            _ if options.learners => learners::run(seed),
            _ if let Some(voters) = options.spares => spares::run(seed, voters),
            _ if options.deployment => cluster::run_deployment(seed),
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
