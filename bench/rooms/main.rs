//! Compares what a room's tick costs on roomraft and on Colyseus.
//!
//! Each room is a world of moving things with eight players who steer, at 20 ticks a second. Three Raft nodes share the
//! rooms and keep a standby copy of each; their CPU times are added. One Colyseus process runs the same game in
//! alternate turns, without copies. On both sides the players count states without decoding them, which leaves the
//! cores to the servers. npm installs the packages into the target directory.
//!
//! | Row | Rooms | Things | |
//! |---|---|---|---|
//! | `small` | 60 | 100 | |
//! | `large` | 15 | 1,000 | |
//! | `views` | 60 | 100 | each player sees only what is near |
//! | `relayed` | 60 | 100 | five of eight players are relayed by another node; Colyseus runs as in `small` |
//! | `floor` | 60 | 100 | as `small`, and the peer is a bare server that only sends as many bytes |
//! | `script` | 60 | 100 | the binary runs `world.js`, and the peer is `small` in Rust |
//! | `still` | 60 | 100 | `world.js` ticks, but nothing moves and nobody steers |
//! | `board` | 3 | 5,000 | `board.js` has no ticks, and each input changes one score |
//!
//! The part `sync` instead compares the two built-in rooms: see `built_in`. The part `quiet` measures the memory of
//! rooms with a script, and `moves` the CPU of small turn-based rooms. `games` runs all rows above and then `moves`.
//! `alone` runs the rooms of `moves` on one node, with and without the copies for a panic.
//!
//! ```sh
//! cargo bench --bench rooms
//! cargo bench --bench rooms -- --quick
//! cargo bench --bench rooms -- large --rooms 20 --turns 5 --seconds 10
//! cargo bench --bench rooms -- sync
//! ```
//! `BENCH_PEER` names another build of this benchmark, whose nodes then take the place of Colyseus in those rows.
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod built_in;
mod floor;
mod game;
mod moves;
mod quiet;
mod script;
mod side;
mod table;
mod ticks;
mod turn;

use std::{env, process::ExitCode};

const SEATS: usize = 8;

fn main() -> ExitCode {
    // The benchmark starts itself as each node.
    if env::args().any(|argument| argument == "--gateway") {
        game::main().expect("the node runs");
        return ExitCode::SUCCESS;
    }
    if let Some(address) = env::args().skip_while(|argument| argument != "--floor").nth(1) {
        floor::main(&address);
        return ExitCode::SUCCESS;
    }
    bench_support::run("rooms", &["--rooms", "--turns", "--seconds"], |options| {
        if options.names("sync") {
            built_in::measure(options)
        } else if options.names("moves") {
            moves::measure(options)
        } else if options.names("alone") {
            moves::measure_alone(options)
        } else if options.names("games") {
            ticks::measure(options, |_| true).into_iter().chain(moves::measure(options)).collect()
        } else if options.names("quiet") {
            quiet::measure(options)
        } else {
            ticks::measure(options, |row| options.wants(row))
        }
    })
}
