//! Runs a few seeds as part of the regular test suite.

use crate::simulate;

/// Seeds per test, enough to catch frequent failures. `tests/simulation/run` runs many more.
const SEEDS: &str = "2";

#[test]
fn invariants_hold_for_seeds_1_and_2() {
    play_seeds_from("1");
}

#[test]
fn invariants_hold_for_seeds_3_and_4() {
    play_seeds_from("3");
}

#[test]
fn invariants_hold_for_seeds_5_and_6() {
    play_seeds_from("5");
}

#[test]
fn invariants_hold_for_seeds_7_and_8() {
    play_seeds_from("7");
}

#[test]
fn slow_follower_keeps_its_lease_in_an_election() {
    simulate(&["run", "1", "--death", "slow-follower"]);
}

#[test]
fn nodes_150_ms_apart_fail_over_in_time() {
    play_layout("continents");
}

#[test]
fn default_settings_work_at_300_ms_round_trip() {
    play_layout("antipodes");
}

#[test]
fn leadership_moves_away_from_a_distant_node() {
    play_layout("far-leader");
}

#[test]
fn a_far_learner_keeps_its_lease() {
    play_layout("far-learner");
}

#[test]
fn learners_get_batches_but_wait_for_nothing_that_concerns_them() {
    let report = simulate(&["run", "1", "--learners"]);
    for situation in ["gets a batch", "of its own room", "of a move", "of the end of a move", "of a takeover"] {
        assert!(report.contains(situation), "the run lacks {situation:?}: {report}");
    }
}

#[test]
fn spares_among_three_voters_delay_no_save_and_no_election() {
    simulate(&["run", "1", "--spares", "3"]);
}

#[test]
fn spares_among_five_voters_delay_no_save_and_no_election() {
    simulate(&["run", "1", "--spares", "5"]);
}

#[test]
fn timeouts_adapt_to_latency_changes() {
    play_layout("slow-route");
}

#[test]
fn distant_node_reconnects_quickly_despite_loss() {
    simulate(&["run", "1", "--redials", "200", "--round-trip-ms", "300"]);
}

fn play_seeds_from(first: &str) {
    simulate(&["play", "--from", first, "--seeds", SEEDS, "--jobs", "1", "--once"]);
}

fn play_layout(layout: &str) {
    simulate(&["run", "1", "--layout", layout]);
}
