//! `RoomraftPeer`, its example and its part of the manual.

use std::fs;

use test_support::{
    process::{Cluster, Node},
    releases::Release,
};

use super::{
    play_with,
    project::{Project, ROOT},
    run,
};

const ROOM: &str = "game=sync";
/// The peer's own errors, and those that the engine prints for a damaged body.
const REFUSALS: &[&str] = &["roomraft: RoomraftPeer", "b64_decode", "Compressed buffer size", "Returning: -1"];

#[tokio::test]
#[ignore = "needs godot"]
async fn channel_in_godot_keeps_its_promise_whatever_happens_to_frames() {
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| "40".to_owned());
    run(&Project::new().await, &["peer_channel", &seeds]).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn sessions_in_godot_begin_and_end_with_the_engines_signals() {
    let (mut project, folder) = (Project::new().await, tempfile::tempdir().expect("a throwaway folder"));
    let rooms = ["relay=relay", "seen=sync,spectators=1", "duel=sync,match_size=2"].map(|room| ["--room", room]);
    let node = start(Node::new(folder.path(), "s1"), &rooms.concat()).await;
    run(&project, &["peer_sessions", &node.gateway]).await;
    run(&project, &["peer_stalls", &node.gateway]).await;
    project.expected = REFUSALS;
    run(&project, &["peer_refusals", &node.gateway]).await;
    project.expected = &[];
    let node = start(Node::new(folder.path(), "s2"), &["--guests"]).await;
    run(&project, &["peer_logins", &node.gateway]).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn peers_in_godot_stay_below_the_announced_packet_rate() {
    let (project, folder) = (Project::new().await, tempfile::tempdir().expect("a throwaway folder"));
    let node = start(Node::new(folder.path(), "s1"), &["--packets-per-second", "6", "--packets-burst", "60"]).await;
    // The players of a `sync` room with eight seats may send five times the rate.
    run(&project, &["peer_calls.test_no_limit_is_exceeded", &node.gateway, "30"]).await;
}

#[tokio::test]
#[ignore = "needs godot and the program of the last release"]
async fn peers_in_godot_play_on_a_server_of_the_last_release() {
    let (project, folder) = (Project::new().await, tempfile::tempdir().expect("a throwaway folder"));
    let mut node = Node::new(folder.path(), "s1");
    node.program = Some(Release::Last.program());
    let node = start(node, &[]).await;
    run(&project, &["peer_calls.test_no_limit_is_exceeded", &node.gateway, "200"]).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn calls_in_godot_arrive_once_through_a_reset_a_kill_and_a_drain() {
    let (project, mut cluster) = (Project::new().await, Cluster::new(3, &["--room", ROOM]));
    cluster.start().await;
    play_with(3, &project, "peer_calls.test_calls_and_nodes_outlast_faults", &mut cluster).await;
}

#[tokio::test]
#[ignore = "needs godot"]
async fn gems_in_godot_are_played_with_the_manuals_lobby() {
    let (project, folder) = (Project::new().await, tempfile::tempdir().expect("a throwaway folder"));
    let guide = fs::read_to_string(format!("{ROOT}/src/guide/godot.md")).expect("the page");
    assert!(guide.contains(&project.read("gems/lobby.gd")), "the manual shows the example's lobby");
    assert!(guide.contains(&format!("--room {ROOM}\n")), "the manual has the tests' settings");
    let node = start(Node::new(folder.path(), "s1"), &[]).await;
    project.write("gems/lobby.gd", &project.read("gems/lobby.gd").replace("127.0.0.1:3000", &node.gateway));
    run(&project, &["gems"]).await;
}

async fn start(node: Node, flags: &[&str]) -> Node {
    let mut node = node.with(&["--adapter", "memory", "--room", ROOM]).with(flags);
    node.start();
    node.ready().await;
    node
}
