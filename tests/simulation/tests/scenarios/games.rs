//! Runs each simulated game with a few seeds.

use crate::simulate;

/// Covers reordering: while the recipient's server is down, hundreds of transfers queue up and newer ones overtake
/// them.
#[test]
fn bank_transfers_apply_exactly_once() {
    for outage in ["pause", "kill"] {
        let report = simulate(&["run", "1", "--game", "bank", "--each-node", outage]);
        assert!(report.contains("a large payment"), "no transfers waited for a failed server: {report}");
    }
}

/// This seed runs twice, to check that games are deterministic.
#[test]
fn chest_room_awards_its_prize_once_and_only_after_saving() {
    simulate(&["play", "--from", "11", "--seeds", "1", "--jobs", "1", "--game", "chests"]);
}

/// Every node is killed once, which forces the queue to fail over.
#[test]
fn matchmaking_invariants_hold_across_failovers() {
    simulate(&["run", "1", "--game", "queue", "--each-node", "kill"]);
}

#[test]
fn timers_fire_exactly_once_under_faults() {
    for seed in ["2", "11"] {
        simulate(&["run", seed, "--game", "alarms"]);
    }
}

#[test]
fn service_gets_each_saved_request_and_no_other() {
    let report = simulate(&["run", "1", "--game", "results", "--each-node", "kill"]);
    assert!(report.contains("the database down"), "{report}");
    simulate(&["run", "11", "--game", "results"]);
}

#[test]
fn messages_follow_their_rooms_in_order() {
    let report = simulate(&["run", "1", "--game", "letters", "--each-node", "kill"]);
    assert!(report.contains("without a read") && report.contains("between two letters"), "{report}");
}
