//! Plays the scenarios of fast failover, and a short round of bad links.

use crate::simulate;

#[test]
fn the_rooms_of_any_of_three_nodes_are_taken_over_long_before_its_lease_ends() {
    play(["--death", "three-nodes"]);
}

#[test]
fn five_voters_replace_a_killed_leader_without_the_election_timeout() {
    play(["--death", "five-voters"]);
}

#[test]
fn a_learner_is_a_witness_like_any_other() {
    play(["--death", "learner-witness"]);
}

#[test]
fn witnesses_work_between_distant_nodes() {
    play(["--death", "far-apart"]);
}

#[test]
fn a_new_process_on_the_same_port_does_not_hide_the_end_of_the_old_one() {
    play(["--death", "quick-restart"]);
}

#[test]
fn a_power_cut_and_a_server_without_the_option_are_left_to_the_lease() {
    play(["--death", "no-sign"]);
}

#[test]
fn a_server_that_answers_or_keeps_its_port_outlives_reset_connections() {
    play(["--death", "false-alarms"]);
}

#[test]
fn a_server_whose_end_is_imitated_pauses_its_rooms_and_registers_again() {
    play(["--death", "imitation"]);
}

#[test]
fn bad_links_make_no_witness_end_a_healthy_server() {
    play(["--bad-links", "60"]);
}

fn play([flag, value]: [&str; 2]) {
    simulate(&["run", "1", flag, value]);
}
