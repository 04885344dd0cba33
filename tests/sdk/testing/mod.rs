//! Tests `roomraft/testing` in Node.

use std::{env, iter::once, process::Command};

use test_support::command::{binary, ended};

#[test]
#[ignore = "needs node"]
fn kit_plays_a_game_on_virtual_time() {
    run("playing.mjs");
}

#[test]
#[ignore = "needs node"]
fn kit_names_each_failure_and_leaves_no_process() {
    run("failing.mjs");
}

#[test]
#[ignore = "needs node and npm"]
fn second_play_finds_what_a_restart_changes() {
    run("second_play.mjs");
}

#[test]
#[ignore = "needs node and npm"]
fn breakpoints_show_the_values_of_the_node() {
    run("debugging.mjs");
}

#[test]
#[ignore = "needs node and npm"]
fn kit_and_real_node_agree_on_generated_plays() {
    run("against_server.mjs");
}

#[test]
#[ignore = "needs node and npm"]
fn scripts_of_the_manual_play_as_their_pages_say() {
    run("manual.mjs");
}

fn run(file: &str) {
    let mut node = node_with_roomraft();
    node.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sdk/testing")).arg(file);
    let ended = ended(node.output().expect("node"));
    assert_eq!(ended.code, Some(0), "{}{}", ended.stdout, ended.stderr);
}

/// Node, with this build of `roomraft` in its `PATH`.
pub(crate) fn node_with_roomraft() -> Command {
    let paths = env::var_os("PATH").expect("a PATH");
    let paths = once(binary().with_file_name("")).chain(env::split_paths(&paths));
    let mut node = Command::new("node");
    node.env("PATH", env::join_paths(paths).expect("a PATH"));
    node
}
