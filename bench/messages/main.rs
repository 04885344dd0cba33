//! Measures message speed within a room and between servers, and memory per connection.
//!
//! - *In a room*: `roomraft loadtest` runs pairs of players on three `roomraft node` processes, one room per pair.
//!   One player sends and the other replies. Both connect to the room's server, so no message crosses servers.
//! - *Between servers*: a room calls `send_to_remote_room`, and a room on another server replies from
//!   `on_remote_message`. The round trip is timed.
//! - *Memory*: one node with default settings is measured idle, with 1,000 connections, and with those players in
//!   rooms of four.
//!
//! ```sh
//! cargo bench --bench messages
//! cargo bench --bench messages -- --quick --json
//! ```
#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a benchmark reports by printing"
)]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod across;
mod memory;
mod rooms;

use std::process::ExitCode;

use bench_support::{
    Options, child,
    figures::{Figure, median},
};

/// The concurrency levels to measure.
const CALLERS: [usize; 2] = [1, 64];

/// The results of one run.
#[derive(Debug)]
pub struct Slice {
    pub per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// CPU use of the servers, in cores.
    pub servers_cores: f64,
    pub callers_cores: Option<f64>,
}

fn main() -> ExitCode {
    if let Some(role) = child::role() {
        across::serve(&role);
        return ExitCode::SUCCESS;
    }
    bench_support::run("messages", &["--turns", "--seconds", "--connections"], measure)
}

fn measure(options: &Options) -> Vec<Figure> {
    let (turns, seconds) = (options.number("--turns", 3, 7), options.number("--seconds", 2, 5));
    let connections = options.number("--connections", 1_000, 1_000);
    let runtime = bench_support::runtime();
    let mut figures = Vec::new();
    // Run the clusters one at a time, so that they do not compete for the machine.
    let mut local: [Vec<Slice>; 2] = Default::default();
    runtime.block_on(async {
        let cluster = rooms::start().await;
        for turn in 0..=turns {
            for (slices, callers) in local.iter_mut().zip(CALLERS) {
                let slice = rooms::run(&cluster, callers, seconds).await;
                // The first turn warms up and is not counted.
                if turn > 0 {
                    slices.push(slice);
                }
            }
        }
    });
    for (slices, callers) in local.iter().zip(CALLERS) {
        report(&mut figures, &format!("in a room/pairs={callers}"), slices, "messages/s");
    }
    let mut servers = across::Servers::start();
    let mut there_and_back: [Vec<Slice>; 2] = Default::default();
    for turn in 0..=turns {
        for (slices, callers) in there_and_back.iter_mut().zip(CALLERS) {
            let slice = servers.run(callers, seconds);
            if turn > 0 {
                slices.push(slice);
            }
        }
    }
    drop(servers);
    for (slices, callers) in there_and_back.iter().zip(CALLERS) {
        report(&mut figures, &format!("between servers, there and back/pairs={callers}"), slices, "messages/s");
    }
    figures.extend(runtime.block_on(memory::measure(connections)));
    figures
}

/// Appends the medians over all measurement intervals to `figures`.
fn report(figures: &mut Vec<Figure>, case: &str, slices: &[Slice], unit: &'static str) {
    let of = |value: fn(&Slice) -> f64| median(&slices.iter().map(value).collect::<Vec<_>>());
    figures.push(Figure::alone(case.to_owned(), of(|slice| slice.per_second), unit));
    figures.push(Figure::alone(format!("{case}, p50"), of(|slice| slice.p50_ms), "ms"));
    figures.push(Figure::alone(format!("{case}, p99"), of(|slice| slice.p99_ms), "ms"));
    let servers = of(|slice| slice.servers_cores);
    figures.push(Figure::alone(format!("{case}, the servers' share of the machine"), servers, "cores"));
    let callers: Vec<f64> = slices.iter().filter_map(|slice| slice.callers_cores).collect();
    if !callers.is_empty() {
        let share = format!("{case}, the players' share of the machine");
        figures.push(Figure::alone(share, median(&callers), "cores"));
    }
}
