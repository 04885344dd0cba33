//! The Godot addon, its example and its page of the manual, in headless Godot. The checks are in `scripts`.

mod coins;
mod game;
mod host_names;
mod peer;
pub(crate) mod project;

use std::{fs, path::PathBuf};

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    guest::{GUEST_ID, GUEST_TOKEN},
    ports::free_address,
    process::{Cluster, Node},
    releases::Release,
    snapshots::until_saved,
    tls::SelfSigned,
    tokens::{now_seconds, signed_with_secret},
};

use self::project::{Project, ROOT};
use crate::{archives, csharp::game};

const GAME: &str = "godot::game::serve";
/// Godot leaks a call that is awaited while its node is freed. If that held an object of the addon, Godot would also
/// report its script as still in use.
const LEAKS: &[&str] = &["leaked at exit"];

#[tokio::test]
#[ignore = "needs godot"]
async fn a_script_error_or_an_untyped_declaration_in_godot_fails_a_test() {
    let project = Project::new().await;
    for (test, complaint) in [("a_script_error", "Nonexistent function"), ("an_untyped_declaration", "no static type")]
    {
        let outcome = project.run(&[&format!("failing.test_{test}")], async |_, _| {}).await;
        assert!(outcome.as_ref().is_err_and(|output| output.contains(complaint)), "{outcome:?}");
    }
}

#[tokio::test]
#[ignore = "needs godot"]
async fn shared_scenarios_hold_in_godot() {
    run(&Project::new().await, &["scenarios", &format!("{ROOT}/tests/sdk/scenarios")]).await;
}

#[tokio::test]
#[ignore = "needs godot and node"]
async fn prediction_in_godot_matches_the_client_in_node() {
    let scenarios = tempfile::NamedTempFile::new().expect("a throwaway file");
    let path = scenarios.path().to_str().expect("text");
    crate::in_node::run(&["steps/main.mjs", path]);
    run(&Project::new().await, &["steps", path]).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn state_decoded_in_godot_matches_the_server_state() {
    let corpus = crate::states::corpus();
    let (mut project, path) = (Project::new().await, corpus.path().to_str().expect("text"));
    run(&project, &["states.test_each_state_is_the_servers_and_stays_so", path]).await;
    project.expected = &["Unicode parsing error"];
    run(&project, &["states.test_damaged_messages_raise_no_script_error", path]).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn values_and_nodes_in_godot_cause_no_surprises() {
    let mut project = Project::new().await;
    run(&project, &["values"]).await;
    run(&project, &["scenes"]).await;
    project.expected = LEAKS;
    run(&project, &["engine"]).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn players_in_godot_use_relay_rooms_queues_and_lists() {
    play_relay_rooms(None).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn players_in_godot_meet_although_the_public_addresses_are_wrong() {
    let (project, cluster) = (Project::new().await, crate::in_node::with_wrong_addresses().await);
    let gateways = cluster.gateways();
    run(&project, &["wrong_addresses", &gateways[0], &gateways[1], &gateways[2]]).await;
}

#[tokio::test]
#[ignore = "needs godot and the program of the last release"]
async fn players_in_godot_use_servers_of_the_last_release() {
    play_relay_rooms(Some(Release::Last.program())).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn requests_made_in_godot_run_once_through_a_kill_and_a_drain() {
    let (project, mut cluster) = (Project::new().await, game(3, GAME, &[]).await);
    play(&project, "failover.test_each_request_is_handled_once_through_a_kill_and_a_drain", &mut cluster).await;
    play(&project, "failover.test_a_restarted_game_resumes_its_seat_although_its_address_is_dead", &mut cluster).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn players_in_godot_get_large_and_private_states() {
    let (project, server) = (Project::new().await, game(1, GAME, &["--bootstrap-expect", "1"]).await);
    run(&project, &["game", &server.any().gateway]).await;
    run(&project, &["samples.test_the_guides_runner_moves", &server.any().gateway]).await;
}

#[tokio::test]
#[ignore = "needs godot and npm"]
async fn runner_in_godot_agrees_with_a_script() {
    let (_folder, server) = crate::scripts::serve_samples().await;
    run(&Project::new().await, &["samples.test_the_guides_runner_moves", &server.gateway]).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn a_player_in_godot_logs_in_over_tls() {
    let (folder, certificate) = (tempfile::tempdir().expect("a throwaway folder"), SelfSigned::generate());
    let (file, secret) = (folder.path().join("key"), "a secret of this test, and long enough");
    fs::write(&file, secret).expect("written");
    let [jwt_secret, cert, key] = [&file, &certificate.file, &certificate.key].map(|path| path.to_str().expect("text"));
    let flags = [
        "--adapter",
        "memory",
        "--guests",
        "--jwt-secret-file",
        jwt_secret,
        "--gateway-tls-cert",
        cert,
        "--gateway-tls-key",
        key,
    ];
    let mut node = Node::new(folder.path(), "s1").with(&flags);
    node.start();
    node.ready().await;
    let claims = json!({ "sub": "ada", "exp": now_seconds() + 600 });
    let token = signed_with_secret(secret, claims);
    let mut project = Project::new().await;
    project.expected = &["TLS handshake error"];
    run(&project, &["login", &format!("wss://{}", node.gateway), cert, &token, GUEST_TOKEN, GUEST_ID]).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn shooter_in_godot_agrees_with_its_room_and_is_not_rewound() {
    let project = Project::new().await;
    let trace = format!("{ROOT}/examples/shooter/trace.json");
    run(&project, &["samples.test_the_shooters_step_is_the_servers", &trace]).await;
    let mut cluster = game(3, "shooter::serve", &["--snapshot-interval-ms", "100"]).await;
    play(&project, "samples.test_the_shooter_is_not_thrown_back_by_a_kill_or_a_drain", &mut cluster).await;
}

#[tokio::test]
#[ignore = "needs godot, npm and zip"]
async fn addon_from_its_archive_plays_in_godot() {
    let (folder, server) = archives::packed_beside_a_server().await;
    let archive = folder.path().join(concat!("roomraft-godot-", env!("CARGO_PKG_VERSION"), ".zip"));
    let project = Project::with_archive(&archive).await;
    archives::assert_has_licences(|name| project.read(&format!("addons/roomraft/{name}")));
    run(&project, &["relay.test_players_share_a_state_and_any_text_while_the_tree_is_paused", &server.gateway]).await;
}

async fn play_relay_rooms(program: Option<PathBuf>) {
    let rooms =
        ["relay=relay", "solo=relay,max_players=1,reconnect_grace_ms=10000", "kept=relay,snapshot_interval_ms=100"];
    let mut cluster = Cluster::new(3, &rooms.map(|room| ["--room", room]).concat());
    for node in &mut cluster.nodes {
        node.program.clone_from(&program);
    }
    let project = Project::new().await;
    cluster.start().await;
    let gateway = cluster.any().gateway.clone();
    project.write("guide/0.gd", &project.read("guide/0.gd").replace("127.0.0.1:3000", &gateway));
    run(&project, &["samples.test_the_guides_first_script_waves", &gateway]).await;
    run(&project, &["refusals", &gateway, &free_address().to_string()]).await;
    play(&project, "relay", &mut cluster).await;
}

async fn run(project: &Project, arguments: &[&str]) {
    if let Err(output) = project.run(arguments, async |action, _| panic!("{action} needs a cluster")).await {
        panic!("{output}");
    }
}

async fn play(project: &Project, tests: &str, cluster: &mut Cluster) {
    play_with(1, project, tests, cluster).await;
}

/// Runs scripts that kill and drain the servers of rooms with so many players. Each order finds all servers running.
async fn play_with(players: usize, project: &Project, tests: &str, cluster: &mut Cluster) {
    let gateway = cluster.any().gateway.clone();
    let obey = async |action: &str, target: &str| {
        let (gateway, room_id) = target.split_once(' ').expect("a gateway and a room");
        let place = cluster.nodes.iter().position(|node| node.gateway == gateway).expect("one of the nodes");
        cluster.start().await;
        until_saved(cluster, room_id, players, |_| true).await;
        if action == "kill" {
            cluster.nodes[place].kill();
        } else {
            cluster.nodes[place].signal(Signal::SIGTERM);
            cluster.nodes[place].exit().await;
        }
    };
    if let Err(output) = project.run(&[tests, &gateway], obey).await {
        panic!("{output}");
    }
}
