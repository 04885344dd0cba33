//! Tests the JavaScript client in Node.js.

use std::process::Command;

use test_support::{
    ports::free_port,
    process::{Cluster, Node},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs node"]
async fn client_in_nodejs_plays_on_a_real_server() {
    run_with_server("in_node.mjs").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs node"]
async fn large_messages_cross_a_slow_link_both_ways() {
    run_with_server("slow_line.mjs").await;
}

#[test]
#[ignore = "needs node"]
fn client_plays_the_shared_scenarios() {
    run(&["scenarios/run.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn addresses_are_resolved_and_blocked_ones_skipped() {
    run(&["client/addresses.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn bundles_keep_names_and_exports() {
    run(&["client/bundles.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn client_needs_only_websocket_and_timers() {
    run(&["client/runtimes.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn connect_handles_firefox_and_token_functions() {
    run(&["client/connecting.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn heartbeats_keep_their_rules_on_generated_lines() {
    run(&["client/heartbeats.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn timeouts_stay_accurate_on_a_hidden_page() {
    run(&["client/hidden_pages.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn cached_page_has_no_connections_until_back() {
    run(&["client/cached_pages.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn handlers_and_calls_run_in_order() {
    run(&["client/messages.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn data_arrives_whole_or_the_call_throws() {
    run(&["client/data.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn patches_find_their_fields_in_objects_of_any_size() {
    run(&["client/key_order.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn every_limit_is_reported_by_name() {
    run(&["client/limits.mjs"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs node"]
async fn queued_players_are_matched_with_each_other() {
    run_with_server("matchmaking.mjs").await;
}

#[test]
#[ignore = "needs node"]
fn search_can_be_aborted_or_repeated_at_any_time() {
    run(&["client/tickets.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn seats_are_kept_across_a_reload() {
    run(&["client/kept_seats.mjs"]);
}

#[test]
#[ignore = "needs node and npm"]
fn checked_refuses_what_its_schema_rejects() {
    run(&["client/checked.mjs"]);
}

#[test]
#[ignore = "needs node and npm"]
fn public_objects_work_in_frameworks_and_stores() {
    run(&["client/stores.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn prediction_and_interpolation_survive_failover() {
    run(&["steps/main.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn interpolation_shares_only_what_cannot_change() {
    run(&["client/interpolation.mjs"]);
}

#[test]
#[ignore = "needs node"]
fn shooter_step_is_identical_on_client_and_server() {
    run(&["../../examples/shooter/agree.mjs"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs node"]
async fn players_meet_although_the_public_addresses_are_wrong() {
    let cluster = with_wrong_addresses().await;
    let gateways = cluster.gateways();
    tokio::task::block_in_place(|| run(&["wrong_addresses.mjs", &gateways[0], &gateways[1], &gateways[2]]));
}

/// Three servers whose public address refuses connections.
pub(crate) async fn with_wrong_addresses() -> Cluster {
    Cluster::started(3, &["--public-port", &free_port().to_string()]).await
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
