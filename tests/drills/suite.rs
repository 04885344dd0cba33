//! Drills: a game without bugs runs on real servers, while a seed chooses what happens to them and their store.
//!
//! | to understand | read |
//! |---|---|
//! | the game, and what its players do | `game.rs`, `players`, `world` |
//! | the rules | `ledger`, `matches` |
//! | what a seed chooses, and how it is played | `plan`, `drill` |
//! | the game servers, and the network between them and the players | `servers`, `internet` |
//! | the faults of game servers, of Raft and of Redis | `server_faults`, `raft_faults`, `redis_faults` |
//! | the Redis processes, and the network between them | `redis_store`, `links` |
#![allow(unreachable_pub, missing_debug_implementations, reason = "nobody sees the items of a test binary")]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by a panic")]

mod drill;
mod internet;
mod ledger;
mod links;
mod matches;
mod plan;
mod players;
mod raft_faults;
mod redis_faults;
mod redis_store;
mod server_faults;
mod servers;
mod wait;
mod world;

use std::{
    env,
    path::PathBuf,
    time::{Duration, Instant},
};

use plan::{Plan, SERVERS_MAX, SHORT_SEED, Setup};
use test_support::command::number_variable;

#[test]
fn game_survives_on_raft() {
    play_seeds(Setup::Raft, 3);
}

#[test]
fn game_survives_on_seven_nodes() {
    play_seeds(Setup::Raft, SERVERS_MAX);
}

#[test]
#[ignore = "needs redis-server"]
fn game_survives_on_redis_sentinel() {
    play_seeds(Setup::Sentinel, 3);
}

#[test]
#[ignore = "needs redis-server"]
fn game_survives_on_redis_cluster() {
    play_seeds(Setup::RedisCluster, 3);
}

/// Plays `DRILL_SEED`, and the seeds after it until `DRILL_SECONDS` have passed.
fn play_seeds(setup: Setup, servers: usize) {
    let game = env::var_os("DRILL_GAME").map_or_else(|| env!("CARGO_BIN_EXE_drill-game").into(), PathBuf::from);
    let end = Instant::now() + Duration::from_secs(number_variable("DRILL_SECONDS").unwrap_or_default());
    let mut failed = Vec::new();
    for seed in number_variable("DRILL_SEED").unwrap_or(SHORT_SEED).. {
        let mut plan = Plan::new(setup, servers, seed);
        if seed == SHORT_SEED {
            plan.shorten();
        }
        if let Ok(names) = env::var("DRILL_FAULTS") {
            plan.keep_only(&names);
        }
        match drill::play(&plan, &game) {
            Ok(summary) => println!("passed: {setup:?}, {servers} servers, DRILL_SEED={seed}: {summary}"),
            Err(report) => {
                println!("FAILED: {setup:?}, {servers} servers, DRILL_SEED={seed}\n{report}");
                failed.push(seed);
            }
        }
        if Instant::now() >= end {
            break;
        }
    }
    assert!(failed.is_empty(), "these seeds failed on {setup:?}: {failed:?}");
}
