//! What does a message cost, beside servers that only pass messages on?
//!
//! Players say something, and each time their room passes it on to the others. Players and servers share the machine.
//!
//! - `bun`: one `roomraft node` in memory beside Bun, whose server is uWebSockets. Each has one thread, on a core that the
//!   players do not use. Rooms of 4 and of 50, with and without TLS, and with players who all speak at once.
//! - `overload`: the same two, with ever more messages until p99 passes 50 ms, and then with twice as many.
//! - `direct`, `relayed`, `flushed`, `least`: three nodes on Raft beside three Node processes with the package `ws`. Players
//!   are connected to their room's server or to another one; or the nodes have a `flush_interval` of 20 ms; or in their place
//!   run three processes that do the same as Node in Rust, and nothing else.
//!
//! ```sh
//! cargo bench --bench traffic -- --quick
//! cargo bench --bench traffic -- bun --turns 5 --seconds 3
//! cargo bench --bench traffic -- bun --row 6
//! cargo bench --bench traffic -- relayed --players 600 --seats 20
//! ```
//! `ROOMRAFT_PEER` names another `roomraft` binary, such as that of the last release, which takes its turns too. It needs
//! `taskset`, Node with Debian's `node-ws`, and npm, which installs Bun into the target folder.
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
    std::env::var_os("ROOMRAFT_PEER").map(PathBuf::from)
}
