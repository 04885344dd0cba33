//! The client in Node.

use std::process::Command;

use test_support::process::Node;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs node"]
async fn it_runs_in_node_as_well() {
    run_with_server("in_node.mjs").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs node"]
async fn a_large_message_crosses_a_slow_line_in_both_directions() {
    run_with_server("slow_line.mjs").await;
}

#[test]
#[ignore = "needs node"]
fn addresses_are_resolved_and_blocked_ones_skipped() {
    run(&["client/addresses.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn it_needs_only_a_websocket_class_and_timers() {
    run(&["client/runtimes.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn it_connects_on_slow_networks_and_times_out_on_dead_ones() {
    run(&["client/connecting.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn timeouts_keep_their_time_on_a_hidden_page() {
    run(&["client/hidden_pages.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn it_learns_addresses_avoids_dead_servers_and_reports_rollbacks() {
    run(&["client/failover.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn a_slow_transfer_is_not_a_dead_connection() {
    run(&["client/transfers.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn one_handler_can_receive_every_message() {
    run(&["client/messages.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn every_limit_is_reported_by_name() {
    run(&["client/limits.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn a_watched_list_follows_changes_and_outlasts_its_server() {
    run(&["client/room_lists.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn a_request_is_repeated_until_it_has_one_outcome() {
    run(&["client/requests.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn both_states_of_one_moment_are_applied_together() {
    run(&["client/moments.mjs"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs node"]
async fn players_meet_through_a_queue() {
    run_with_server("matchmaking.mjs").await;
}

#[test]
#[ignore = "needs node"]
fn a_ticket_is_handed_in_again_and_can_be_cancelled() {
    run(&["client/tickets.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn seats_are_kept_across_a_reload() {
    run(&["client/kept_seats.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn it_predicts_and_interpolates_also_across_failovers() {
    run(&["steps/main.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn the_shooter_has_the_same_step_on_its_page_and_its_server() {
    run(&["../../examples/shooter/agree.mjs"]);
}

async fn run_with_server(script: &'static str) {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut server = Node::new(folder.path(), "s1").with(&["--adapter", "memory"]);
    server.start();
    server.ready().await;
    tokio::task::block_in_place(|| run(&[script, &server.gateway]));
}

pub(crate) fn run(arguments: &[&str]) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sdk");
    let output = Command::new("node").current_dir(folder).args(arguments).output().expect("node");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
