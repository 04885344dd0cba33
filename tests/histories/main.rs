//! Linearizability tests on real processes under fault injection.
//!
//! Three nodes run as separate processes. Clients use locks, room snapshots and seats through all of them, while
//! processes are killed and paused, links are cut and disks are slowed. Each object's history is then checked for
//! linearizability.
//!
//! | to understand | read |
//! |---|---|
//! | what is recorded of a call | `history` |
//! | how a history is checked, and made smaller | `checker`, `shrink` |
//! | what each kind of object promises | `objects` |
//! | what clients ask, and what goes wrong meanwhile | `clients`, `faults` |
//! | how a node's process takes calls | `process`, `requests` |
//!
//! `Consistency::Local` reads may be stale, so these tests do not use them.
#![allow(
    unreachable_pub,
    missing_docs,
    missing_debug_implementations,
    reason = "nobody sees the items of a test binary"
)]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by a panic")]

mod brute_force;
mod checker;
mod clients;
mod cluster;
mod faults;
mod history;
mod objects;
mod process;
mod requests;
mod round;
mod shrink;

use std::{env, path::PathBuf, time::Duration};

use test_support::command::number_variable;
use tokio::time::Instant;

/// The length of one round.
const ROUND: Duration = Duration::from_secs(20);

/// Runs one round, or as many as fit into `HISTORY_SECONDS`. `HISTORY_SEED` sets the first seed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_answer_has_a_linearization_whatever_fails() {
    let end = Instant::now() + Duration::from_secs(number_variable("HISTORY_SECONDS").unwrap_or_default());
    let first = number_variable("HISTORY_SEED").unwrap_or_else(|| u64::from(rand::random::<u32>()));
    for seed in first.. {
        println!("HISTORY_SEED={seed}");
        let report = round::play(seed, ROUND).await;
        println!("{report}");
        assert!(report.wrong.is_empty(), "no order explains these answers:\n{}", report.wrong.join("\n"));
        if Instant::now() >= end {
            break;
        }
    }
}

/// Rechecks the file named by `HISTORY`, and prints a minimal set of conflicting calls.
#[test]
#[ignore = "needs a recorded history"]
fn a_recorded_history() {
    let path = PathBuf::from(env::var("HISTORY").expect("HISTORY names a file"));
    let calls = history::read(&path);
    println!("{:?}", objects::check_object(&calls, usize::MAX));
    for call in shrink::shrink(&calls) {
        println!("{call}");
    }
}
