//! Runs the fast failover scenarios and a short run with faulty links.

use crate::simulate;

#[test]
fn takeover_happens_before_the_lease_expires() {
    play(["--death", "three-nodes"]);
}

#[test]
fn five_voters_elect_a_leader_before_the_timeout() {
    play(["--death", "five-voters"]);
}

#[test]
fn learner_can_act_as_a_witness() {
    play(["--death", "learner-witness"]);
}

#[test]
fn witnesses_work_between_distant_nodes() {
    play(["--death", "far-apart"]);
}

#[test]
fn crash_is_detected_even_if_the_process_restarts_quickly() {
    play(["--death", "quick-restart"]);
}

#[test]
fn unwitnessed_crashes_fall_back_to_lease_expiry() {
    play(["--death", "no-sign"]);
}

#[test]
fn live_server_is_not_evicted_when_its_connections_are_reset() {
    play(["--death", "false-alarms"]);
}

#[test]
fn firewalled_server_pauses_rooms_and_reregisters() {
    play(["--death", "imitation"]);
}

#[test]
fn faulty_links_do_not_evict_a_healthy_server() {
    play(["--bad-links", "60"]);
}

fn play([flag, value]: [&str; 2]) {
    simulate(&["run", "1", flag, value]);
}
