//! Startup, play and shutdown of a single node on the memory adapter.

use std::net::TcpListener;

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    player::Player,
    ports::free_port,
    process::{Node, http},
    wait::until,
};

/// Starts a node on the memory adapter and waits until it is ready.
pub(crate) async fn node(folder: &tempfile::TempDir, arguments: &[&str]) -> Node {
    let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory"]).with(arguments);
    node.start();
    node.ready().await;
    node
}

#[tokio::test]
async fn plain_websocket_client_can_join_send_messages_and_reconnect() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let node = node(&folder, &["--room", "arena=relay,max_players=2,reconnect_grace_ms=60000"]).await;
    let (mut ann, seat) = Player::join(&node.gateway, "arena").await.expect("a seat for ann");
    let (mut bob, other) = Player::join(&node.gateway, "arena").await.expect("a seat for bob");
    assert_eq!(seat.room_id, other.room_id, "the second player joins the open room");
    assert_ne!(seat.player_id, other.player_id);
    ann.say("wave", json!({ "with": "left" })).await.expect("sent");
    let heard = bob.heard("wave").await.expect("bob hears it");
    assert_eq!(heard, json!({ "from": seat.player_id, "data": { "with": "left" } }));
    ann.say("$set", json!({ "key": "door", "value": "open" })).await.expect("sent");
    while bob.heard("$state").await.expect("bob sees the state") != json!({ "door": "open" }) {}

    let (_cyd, third) = Player::join(&node.gateway, "arena").await.expect("a seat for cyd");
    assert_ne!(third.room_id, seat.room_id, "a full room gets nobody more");
    bob.cut();
    let mut bob = Player::connect(&node.gateway).await.expect("a new connection");
    let back = bob.call("ReconnectRoom", json!({ "sessionToken": other.session_token })).await.expect("his seat");
    assert_eq!((&back["roomId"], &back["playerId"]), (&json!(other.room_id), &json!(other.player_id)));
    assert_eq!(bob.heard("$state").await.expect("the whole state"), json!({ "door": "open" }));
}

#[tokio::test]
async fn players_log_in_with_a_signed_token() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let key = folder.path().join("key");
    std::fs::write(&key, "a secret of the game's own accounts\n").expect("a file");
    let node = node(&folder, &["--jwt-secret-file", key.to_str().expect("text")]).await;
    let refused = Player::join(&node.gateway, "relay").await.err().expect("no stranger comes in");
    assert!(format!("{refused:?}").contains("UNAUTHORIZED"), "{refused:?}");

    // {"sub":"ada","exp":4102444800,"name":"Ada"}, signed with HS256: good until the year 2100.
    let token = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJhZGEiLCJleHAiOjQxMDI0NDQ4MDAsIm5hbWUiOiJBZGEifQ.\
                 VU6ets9URhuXVctROWVFJIz4uH6KVJZUQ797nVxR96k";
    let mut ada = Player::connect(&node.gateway).await.expect("a connection");
    let forged = ada.call("Authenticate", json!({ "token": token.replace("VU6", "VU7") })).await.expect("an answer");
    assert_eq!(forged["success"], false, "{forged}");
    let answer = ada.call("Authenticate", json!({ "token": token })).await.expect("she is known");
    assert_eq!(answer["user"]["name"], "Ada");
    let (_ada, seat) = ada.join_with(json!({ "roomType": "relay" })).await.expect("a seat");
    assert_eq!(seat.player_id, "ada");
}

#[tokio::test]
async fn node_prints_exactly_one_ready_line() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = node(&folder, &[]).await;
    // Wait for the `ready` line, which the node prints just after `/readyz` starts to succeed.
    until("the line", async || if node.log().contains("\nready ") { Ok(()) } else { Err(node.log()) }).await;
    node.signal(Signal::SIGTERM);
    assert_eq!(node.exit().await.code(), Some(0), "{}", node.log());
    let log = node.log();
    let ready: Vec<&str> = log.lines().filter(|line| line.starts_with("ready ")).collect();
    assert_eq!(ready, [format!("ready server=s1 gateway={} ops={}", node.gateway, node.ops)], "{log}");
}

#[tokio::test]
async fn signal_stops_a_node_with_players_cleanly() {
    for signal in [Signal::SIGTERM, Signal::SIGINT] {
        let folder = tempfile::tempdir().expect("a throwaway folder");
        let mut node = node(&folder, &[]).await;
        let (mut player, _) = Player::join(&node.gateway, "relay").await.expect("a seat");
        node.signal(signal);
        assert_eq!(node.exit().await.code(), Some(0), "{signal}: {}", node.log());
        assert!(player.ended(test_support::wait::DEADLINE).await, "{signal}: the player's connection ends");
    }
}

#[tokio::test]
async fn node_accepts_joins_while_waiting_to_drain() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = node(&folder, &["--drain-wait-ms", "5000"]).await;
    node.signal(Signal::SIGTERM);
    until("it not to be ready", async || match node.http("/readyz").await {
        Err(refused) if refused.contains("503") => Ok(()),
        answer => Err(answer),
    })
    .await;
    assert!(http(&node.gateway, "/readyz").await.is_err_and(|refused| refused.contains("503")));
    Player::join(&node.gateway, "relay").await.expect("a seat in the meantime");
    assert_eq!(node.exit().await.code(), Some(0), "{}", node.log());
}

#[tokio::test]
async fn idle_connections_cannot_exhaust_descriptors() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory"]).with_open_files(300);
    node.start();
    node.ready().await;
    let mut idle = Vec::new();
    for _ in 0..400 {
        idle.push(tokio::net::TcpStream::connect(&node.gateway).await.expect("connected, or in the backlog"));
    }
    let status = node.status().await.expect("operators are answered");
    assert_eq!(status["quorum"], json!(true));
    let log = node.log();
    assert!(log.contains("may open 300 files") && log.contains("--connections-max"), "{log}");
}

#[tokio::test]
async fn port_in_use_exits_with_a_clear_error() {
    for flag in ["--gateway", "--ops"] {
        let folder = tempfile::tempdir().expect("a throwaway folder");
        let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = taken.local_addr().expect("a bound socket").to_string();
        let free = format!("127.0.0.1:{}", free_port());
        let other = if flag == "--gateway" { "--ops" } else { "--gateway" };
        let arguments = ["node", "--adapter", "memory", "--server-id", "s1", flag, &address, other, &free];
        let told = test_support::command::run_in(folder.path(), &arguments);
        assert_eq!((told.code, told.stdout.as_str()), (Some(1), ""), "{flag}: {}", told.stderr);
        let line = told.stderr.lines().last().unwrap_or_default();
        assert!(line.contains(flag) && line.contains(&address), "{flag}: {line}");
        assert_eq!(std::fs::read_dir(folder.path()).expect("the folder").count(), 0, "nothing is left behind");
    }
}
