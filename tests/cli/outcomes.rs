//! Commands, audit lines and counters report the actual outcome.

use std::path::PathBuf;

use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::{
    command::{Ended, ended, roomraft},
    player::Player,
    process::Node,
    releases::Release,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const TOKEN: &str = "a token of these tests alone";
const PLAYER: &str = "https://id.example/u/../7 +&";

async fn started(program: Option<PathBuf>) -> (TempDir, Node) {
    let folder = tempfile::tempdir().expect("a directory");
    let flags = ["--adapter", "memory", "--log-format", "json"];
    let mut node = Node::new(folder.path(), "s1").with(&flags).with_variable("ROOMRAFT_OPS_TOKEN", TOKEN);
    node.program = program;
    node.start();
    node.ready().await;
    (folder, node)
}

fn command(ops: &str, arguments: &[&str]) -> Ended {
    ended(roomraft().args(arguments).args(["--ops", ops]).env("ROOMRAFT_OPS_TOKEN", TOKEN).output().expect("it starts"))
}

#[track_caller]
fn assert_says(node: &Node, arguments: &[&str], text: &str) {
    let told = command(&node.ops, arguments);
    assert!(told.code == Some(0) && told.stdout.contains(text), "{}{}", told.stdout, told.stderr);
}

fn last_audit_line(node: &Node) -> Value {
    let log = node.log();
    let line = log.lines().rfind(|line| line.contains("roomraft::audit")).expect("an audit line");
    serde_json::from_str::<Value>(line).expect("JSON")["fields"].take()
}

async fn exchange(address: &str, head: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("connected");
    let request = format!("{head}\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("an answer");
    answer
}

#[tokio::test]
async fn audit_line_records_arguments_and_result() {
    let (_folder, node) = started(None).await;
    assert_says(&node, &["kick", PLAYER, "--ban", "2", "--reason", "rude"], "was in no room");
    let line = last_audit_line(&node);
    let fields = ["action", "reason", "ban_ms", "result"].map(|field| &line[field]);
    assert_eq!(json!(fields), json!([format!("kick/{PLAYER}"), "rude", 120_000, "nobody has left"]));
    assert_says(&node, &["unban", PLAYER], "may join again");
    assert_eq!(command(&node.ops, &["move", "nowhere", "s2"]).code, Some(1));
    assert_eq!(last_audit_line(&node)["to"], "s2");

    for (action, status) in [("unban/a", 200), ("unban/a?id=b", 400), ("kick/a?banMs=x", 400), ("drain?id=s2", 409)] {
        let head = format!("POST /admin/{action} HTTP/1.1\r\norigin: http://proxy\r\nx-roomraft-token: {TOKEN}");
        let answer = exchange(&node.ops, &head).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{action}: {answer}");
        assert_eq!(last_audit_line(&node)["problem"].is_null(), status == 200);
    }
    let added_by_proxy = format!("x-roomraft-token: any\r\nauthorization: Bearer {TOKEN}");
    exchange(&node.ops, &format!("POST /admin/kick?id=a&banMs=x HTTP/1.1\r\n{added_by_proxy}")).await;
    assert!(last_audit_line(&node)["problem"].as_str().is_some_and(|problem| problem.contains("id=a&banMs=x")));
    let (_player, place) = Player::join(&node.gateway, "relay").await.expect("a seat");
    assert_says(&node, &["retry", &place.room_id], "nothing to retry");
}

#[tokio::test]
#[ignore = "needs the last release"]
async fn commands_work_on_a_node_of_the_last_release() {
    let (_folder, node) = started(Some(Release::Last.program())).await;
    let (_player, place) = Player::join(&node.gateway, "relay").await.expect("a seat");
    assert_says(&node, &["status", "--check"], "s1");
    assert_says(&node, &["kick", &place.player_id, "--ban", "1"], &place.room_id);
    assert_says(&node, &["unban", &place.player_id], "may join again");
}

#[tokio::test]
async fn an_id_may_begin_with_a_dash() {
    let (_folder, node) = started(None).await;
    for id in ["-Nq3x", "--Nq3x", "-hat", "-7"] {
        assert_says(&node, &["kick", "--reason", "rude", id, "--ban", "1"], &format!("{id} was in no room"));
        assert_says(&node, &["unban", id], &format!("{id} may join again"));
        for order in [&["lock", id][..], &["unlock", id], &["dispose", id], &["retry", id], &["move", id, id]] {
            let told = command(&node.ops, order);
            assert!(told.code == Some(1) && told.stderr.contains(id), "{order:?}: {}", told.stderr);
        }
    }
    assert_says(&node, &["kick", "-h"], "put `--` before");
    let told = command(&node.ops, &["rooms", "--server", "-Nq3x"]);
    assert!(told.code == Some(2) && told.stderr.contains("after = or after --"), "{}", told.stderr);
}

#[tokio::test]
async fn commands_print_no_control_characters() {
    let (_folder, node) = started(None).await;
    assert_says(&node, &["unban", "a\u{202e}b"], r"a\u202eb was not banned");
    assert_says(&node, &["unban", "a\u{202e}b", "--json"], r#""a\u202eb""#);
    assert!(command(&node.ops, &["lock", "a\u{202e}b"]).stderr.contains(r"a\u202eb"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn commands_reject_responses_from_other_services() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async || "{}")).into_future());
    for arguments in [&["drain"][..], &["lock", "a"], &["retry", "--all"], &["rooms"], &["servers"], &["status"]] {
        let told = command(&address, arguments);
        assert_eq!((told.code, told.stdout.as_str()), (Some(1), ""), "{arguments:?}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: /dev/full")]
fn full_disk_is_an_error_but_closed_pipe_is_not() {
    for arguments in [&["cert", "secret"][..], &["--version"]] {
        let full = std::fs::File::options().write(true).open("/dev/full").expect("a full device");
        let told = ended(roomraft().args(arguments).stdout(full).output().expect("it starts"));
        assert!(told.code == Some(1) && told.stderr.contains("No space left"), "{}", told.stderr);
        let (_, closed) = std::io::pipe().expect("a pipe");
        assert!(roomraft().args(arguments).stdout(closed).status().expect("it starts").success());
    }
}

#[tokio::test]
async fn health_checks_do_not_count_as_refusals() {
    let (_folder, node) = started(None).await;
    let probe = TcpStream::connect(&node.gateway).await.expect("connected");
    probe.set_zero_linger().expect("it closes with a reset, as HAProxy does");
    drop(probe);
    let player_without_upgrade = "GET / HTTP/1.0\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==";
    for head in ["GET /health HTTP/1.1", "OPTIONS / HTTP/1.0", player_without_upgrade] {
        assert!(exchange(&node.gateway, head).await.contains(" 426 "));
    }
    let metrics = exchange(&node.ops, "GET /metrics HTTP/1.1").await;
    assert!(metrics.contains("\nroomraft_gateway_connections_refused_total 1\n"), "{metrics}");
}
