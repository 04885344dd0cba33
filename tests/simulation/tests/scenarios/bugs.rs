//! Runs the game with bugs and the game with two releases, and checks that each situation occurs.

use crate::simulate;

#[test]
fn rooms_that_abort_in_a_timer_or_a_request_are_parked() {
    check_aborts("1", &["abort-in-timer", "abort-in-request"]);
}

#[test]
fn rooms_that_abort_in_a_wake_or_a_tick_are_parked() {
    check_aborts("2", &["abort-in-wake", "abort-in-tick"]);
}

#[test]
fn panics_park_a_room_only_if_they_have_no_sender() {
    let report = simulate(&["run", "1", "--bugs", "panic-in-request,panic-in-timer"]);
    assert_occur(&report, &["farm:panic-in-request panics", "FailedRoom farm:panic-in-timer"]);
    assert!(!report.contains("FailedRoom farm:panic-in-request"), "{report}");
}

#[test]
fn status_names_rooms_while_they_cannot_be_restored_or_saved() {
    let report = simulate(&["run", "1", "--bugs", "restore-fails-briefly,restore-fails-always,outgrown"]);
    assert_occur(&report, &["FailedRoom farm:restore-fails-briefly", "FailedRoom farm:restore-fails-always"]);
    assert_occur(&report, &["UnsavedRoom farm:outgrown"]);
}

#[test]
fn saves_survive_an_update_a_rollback_and_a_wrong_clock() {
    let report = simulate(&["run", "2", "--deployment"]);
    assert_occur(&report, &["the first release has saved a field of the second", "the status says: WrongClock"]);
    assert_occur(&report, &["a camp has expired", "a guild has expired"]);
}

fn check_aborts(seed: &str, bugs: &[&str]) {
    let report = simulate(&["run", seed, "--bugs", &bugs.join(",")]);
    for bug in bugs {
        assert_occur(&report, &[&format!("farm:{bug} aborts"), &format!("FailedRoom farm:{bug}")]);
    }
}

fn assert_occur(report: &str, situations: &[&str]) {
    for situation in situations {
        assert!(report.contains(situation), "the run lacks {situation:?}: {report}");
    }
}
