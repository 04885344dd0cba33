//! Plays some seeds as a part of the usual tests.

use crate::simulate;

/// For each of four tests. Enough to notice what breaks often; many more are played by `tests/simulation/run`.
const SEEDS: &str = "2";

#[test]
fn whatever_fails_with_seeds_1_and_2_no_rule_is_broken() {
    play_seeds_from("1");
}

#[test]
fn whatever_fails_with_seeds_3_and_4_no_rule_is_broken() {
    play_seeds_from("3");
}

#[test]
fn whatever_fails_with_seeds_5_and_6_no_rule_is_broken() {
    play_seeds_from("5");
}

#[test]
fn whatever_fails_with_seeds_7_and_8_no_rule_is_broken() {
    play_seeds_from("7");
}

#[test]
fn a_slow_disk_costs_no_lease_in_an_election() {
    simulate(&["run", "1", "--death", "slow-follower"]);
}

#[test]
fn nodes_150_ms_apart_are_stable_and_fail_over_in_about_five_seconds() {
    play_layout("continents");
}

#[test]
fn nodes_300_ms_apart_need_no_settings() {
    play_layout("antipodes");
}

#[test]
fn leadership_moves_to_where_a_majority_is_near() {
    play_layout("far-leader");
}

#[test]
fn a_far_learner_keeps_its_lease() {
    play_layout("far-learner");
}

#[test]
fn timeouts_follow_a_route_that_becomes_slow_and_fast_again() {
    play_layout("slow-route");
}

#[test]
fn a_distant_node_is_connected_again_well_within_its_lease_although_packets_are_lost() {
    simulate(&["run", "1", "--redials", "200", "--round-trip-ms", "300"]);
}

fn play_seeds_from(first: &str) {
    simulate(&["play", "--from", first, "--seeds", SEEDS, "--jobs", "1", "--once"]);
}

fn play_layout(layout: &str) {
    simulate(&["run", "1", "--layout", layout]);
}
