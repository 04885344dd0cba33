//! Disks that hang, and a start on a slow one.

use crate::simulate;

#[test]
fn rooms_leave_a_hung_follower_after_an_election() {
    play("election");
}

#[test]
fn rooms_leave_a_hung_leader() {
    play("leader");
}

#[test]
fn rooms_leave_a_hung_learner() {
    play("learner");
}

#[test]
fn no_node_ends_while_a_majority_hangs() {
    for scenario in ["majority", "all", "idle"] {
        play(scenario);
    }
}

#[test]
fn no_node_ends_for_a_brief_hang_or_a_pause() {
    for scenario in ["brief", "pause"] {
        play(scenario);
    }
}

#[test]
fn slow_node_keeps_its_first_registration() {
    play("slow-start");
}

fn play(scenario: &str) {
    simulate(&["run", "1", "--disks", scenario]);
}
