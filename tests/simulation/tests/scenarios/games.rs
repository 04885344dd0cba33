//! Plays a few seeds of each game.

use crate::simulate;

/// In a large payment, new transfers overtake hundreds of older ones that wait for a room whose server has failed.
#[test]
fn a_bank_handles_each_request_once_and_keeps_its_sum() {
    for outage in ["pause", "kill"] {
        let report = simulate(&["run", "1", "--game", "bank", "--each-node", outage]);
        assert!(report.contains("a large payment"), "no transfers waited for a failed server: {report}");
    }
}

/// This seed is played twice, to see that a game gives the same run again.
#[test]
fn a_room_that_ends_itself_pays_once_and_only_after_its_save() {
    simulate(&["play", "--from", "11", "--seeds", "1", "--jobs", "1", "--game", "chests"]);
}

/// Every node is killed once, so the queue changes its server.
#[test]
fn a_queue_matches_everybody_splits_no_party_and_gives_nobody_two_seats() {
    simulate(&["run", "1", "--game", "queue", "--each-node", "kill"]);
}

#[test]
fn each_timer_fires_once_in_the_history_that_survives() {
    for seed in ["2", "11"] {
        simulate(&["run", seed, "--game", "alarms"]);
    }
}
