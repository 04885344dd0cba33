//! Measures match quality, matcher throughput, and the cost of a queue compared with a plain join.
//!
//! - `quality`: the default matcher and first come, first served, on the same seeded arrivals and virtual time.
//! - `matcher`: one call of the default matcher with 100,000 waiting tickets, on one thread.
//! - `raft`, `redis`, `memory`: the servers and callers of `join_room`. In turns, its players join rooms of four by
//!   type, and through a queue: `FindMatch`, `$match`, `JoinRoom`, with redirects.
//!
//! ```sh
//! cargo bench --bench matchmaking
//! cargo bench --bench matchmaking -- raft --quick
//! ```
#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a benchmark reports by printing"
)]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod chance;
mod quality;
mod speed;

use std::{process::ExitCode, time::Duration};

use bench_support::{
    Options, child,
    figures::{Figure, median},
    joins::{
        callers::{Callers, Slice},
        fleet::{Backend, Fleet},
    },
};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

fn main() -> ExitCode {
    if let Some(role) = child::role() {
        bench_support::joins::server::serve(&role);
        return ExitCode::SUCCESS;
    }
    bench_support::run("matchmaking", &["--callers", "--turns", "--seconds", "--tickets"], measure_all)
}

fn measure_all(options: &Options) -> Vec<Figure> {
    let mut figures = Vec::new();
    if options.wants("quality") {
        figures.extend(quality::measure());
    }
    if options.wants("matcher") {
        figures.extend(speed::measure(options.number("--tickets", 100_000, 100_000), options.number("--turns", 3, 7)));
    }
    for backend in Backend::ALL.into_iter().filter(|backend| options.wants(&backend.to_string())) {
        if backend == Backend::Redis && !test_support::redis::is_installed() {
            eprintln!("redis takes no part: install redis-server");
            continue;
        }
        figures.extend(end_to_end(backend, options));
    }
    figures
}

/// Measures joins through a queue, with plain joins as the baseline.
fn end_to_end(backend: Backend, options: &Options) -> Vec<Figure> {
    // Raise the open file limit: each caller has four players, and each player connects to every server.
    let open_files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: open_files.maximum, ..open_files }).expect("the hard limit");
    let seconds = Duration::from_secs(options.number("--seconds", 3, 5) as u64);
    let mut fleet = Fleet::start(backend);
    let mut joining = Callers::connect(&fleet, 64);
    // Each matchmaking ticket waits for the queue's next tick. Use many callers, so that the servers stay busy.
    let callers = 1536 / fleet.gateways().len();
    let mut queueing = Callers::connect(&fleet, options.number("--callers", callers, callers)).through_queue(&fleet);
    let turn = |_| (joining.run(&mut fleet, seconds), queueing.run(&mut fleet, seconds));
    // The first turn warms up and is not counted.
    let turns: Vec<_> = (0..=options.number("--turns", 3, 3)).map(turn).collect();
    let (plain, queued): (Vec<Slice>, Vec<Slice>) = turns.into_iter().skip(1).unzip();
    let figure = |name: &str, value: fn(&Slice) -> f64, unit| {
        let of = |slices: &[Slice]| median(&slices.iter().map(value).collect::<Vec<_>>());
        Figure { case: format!("{backend}/{name}"), ours: of(&queued), peer: Some(of(&plain)), unit }
    };
    vec![
        figure("players seated", |slice| slice.joins_per_second, "a second"),
        figure("p50", |slice| slice.p50_ms, "ms"),
        figure("p99", |slice| slice.p99_ms, "ms"),
        figure("redirected", |slice| slice.redirected, "of all"),
        figure("commands", |slice| slice.commands, "a player"),
        figure("the servers' CPU", |slice| slice.servers_cores, "cores"),
    ]
}
