//! Compares the cost per message of roomraft and of plain relay servers.
//!
//! Each room forwards every player's messages to the other players. Players and servers share the machine.
//!
//! - `bun`: one `roomraft node` on the memory backend against Bun (uWebSockets). Each has one thread, on a core that
//!   the players do not use. Covers rooms of 4 and 50, with and without TLS, and bursts.
//! - `overload`: the same servers at a rising message rate until p99 exceeds 50 ms, then at twice Bun's limit.
//! - `direct`: three Raft nodes against three Node processes with `ws`. Players connect to their room's server.
//! - `relayed`: like `direct`, but players connect to another server.
//! - `flushed`: like `direct`, with a `flush_interval` of 20 ms.
//! - `least`: three minimal Rust relays instead of the Raft nodes.
//!
//! ```sh
//! cargo bench --bench traffic -- --quick
//! cargo bench --bench traffic -- bun --turns 5 --seconds 3
//! cargo bench --bench traffic -- bun --row 6
//! cargo bench --bench traffic -- relayed --players 600 --seats 20
//! ```
//! `BENCH_PEER` adds another `roomraft` binary, such as the last release. The benchmark needs `taskset`, Node with
//! `ws` from `npm ci --prefix .config`, and npm, which installs Bun into the target directory.
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod cluster;
mod least;
mod one_core;
mod players;
mod script;
mod side;

use std::{path::PathBuf, process::ExitCode};

use bench_support::child;

fn main() -> ExitCode {
    if let Some(role) = child::role() {
        if role["seating"].is_null() {
            least::serve(&role);
        } else {
            players::serve(&role);
        }
        return ExitCode::SUCCESS;
    }
    bench_support::run("traffic", &["--players", "--seats", "--turns", "--seconds", "--row"], |options| {
        let mut figures = Vec::new();
        if options.wants("bun") {
            figures.extend(one_core::rows(options));
        }
        if options.wants("overload") {
            figures.extend(one_core::overload(options));
        }
        if !options.names("bun") && !options.names("overload") {
            let sizes = match options.number("--players", 0, 0) {
                0 => vec![600, 2000],
                players => vec![players],
            };
            figures.extend(sizes.into_iter().flat_map(|players| cluster::measure(options, players)));
        }
        figures
    })
}

fn peer() -> Option<PathBuf> {
    std::env::var_os("BENCH_PEER").map(PathBuf::from)
}
