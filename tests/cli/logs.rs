//! Log output in text and JSON format.

use std::{
    fs,
    io::{BufRead, BufReader},
    net::TcpListener,
};

use nix::sys::signal::Signal;
use serde_json::Value;
use test_support::{
    command::{ended, roomraft},
    player::Player,
    process::{Cluster, Node},
    wait::{DEADLINE, until},
};

use crate::secrets::started;

const TOKEN: &str = "a-token-of-this-test-alone";

fn parsed(line: &str) -> Value {
    serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line}"))
}

#[tokio::test]
async fn node_logs_its_backend_and_warns_if_data_directory_is_unused() {
    let folder = tempfile::tempdir().expect("a directory");
    for backend in ["memory", "raft"] {
        let node = Node::new(folder.path(), backend).with(&["--adapter", backend]);
        let log = started(node.with_variable("ROOMRAFT_SECRET", "a-secret-of-this-test-alone")).await.log();
        assert!(log.lines().next().is_some_and(|line| line.contains(&format!("on the {backend} backend"))), "{log}");
        assert_eq!(log.contains("--data-dir has no effect"), backend == "memory", "{log}");
    }
}

#[tokio::test]
async fn node_warns_of_a_strategy_that_prefer_local_overrides() {
    for (flags, warns) in [("", false), ("--strategy random", true), ("--strategy random --prefer-local false", false)]
    {
        let (folder, flags) = (tempfile::tempdir().expect("a directory"), format!("--adapter memory {flags}"));
        let mut node =
            started(Node::new(folder.path(), "s1").with(&flags.split_whitespace().collect::<Vec<_>>())).await;
        node.signal(Signal::SIGTERM);
        node.exit().await;
        assert_eq!(node.log().matches("--prefer-local false").count(), usize::from(warns), "{}", node.log());
    }
}

#[test]
fn a_json_log_ends_with_the_reason_for_the_exit() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("broken.toml"), "log-format = 'json'\ncapacity = = 3").expect("written");
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address").to_string();
    for (flags, code, cause) in [
        (format!("--log-format json --gateway {address}").as_str(), 1, address.as_str()),
        ("--log-format json --room x=y", 2, "--room"),
        ("--no-such-flag --log-format=json", 2, "--no-such-flag"),
        ("--config broken.toml", 2, "broken.toml"),
    ] {
        let mut node = roomraft();
        node.args(["node", "--adapter", "memory", "--ops", "127.0.0.1:0"]).args(flags.split(' '));
        let told = ended(node.env("RUST_LOG", "off").current_dir(&folder).output().expect("it starts"));
        let line = parsed(&told.stderr);
        assert_eq!((told.code, line["level"].as_str()), (Some(code), Some("ERROR")), "{flags}");
        assert!(line["fields"]["message"].as_str().is_some_and(|text| text.contains(cause)), "{line}");
    }
}

#[tokio::test]
async fn fields_and_panics_are_logged_without_control_characters() {
    for format in ["text", "json"] {
        let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1", "--log-format", format]);
        let node = &mut cluster.nodes[0];
        node.server_id = "s\u{202e}1".to_owned();
        node.start();
        node.ready().await;
        node.kill();
        node.failpoints = "log::flush=panic(name\x1b[2J\u{9b}\u{202e})".to_owned();
        node.start();
        let log = until("the panic in the log", async || {
            let log = node.log();
            if log.contains("panicked at") && log.ends_with('\n') { Ok(log) } else { Err(log) }
        })
        .await;
        assert!(log.contains(r"s\u202e1") && log.contains(r"\u001b[2J"), "{log:?}");
        for line in log.lines().filter(|line| !line.starts_with("ready ")) {
            assert!(!line.contains(['\x1b', '\u{9b}', '\u{202e}']), "{line:?}");
            assert!(format == "text" || parsed(line)["timestamp"].is_string());
        }
    }
}

#[tokio::test]
async fn stopping_a_whole_cluster_logs_no_error() {
    let mut cluster = Cluster::started(3, &[]).await;
    let _seat = Player::join(&cluster.nodes[2].gateway, "relay").await.expect("a seat");
    for node in &mut cluster.nodes {
        node.signal(Signal::SIGTERM);
        assert!(node.exit().await.success());
        assert!(!node.log().contains("ERROR"), "{}", node.log());
    }
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn only_a_log_with_a_reader_has_a_thread() {
    let has_thread = |node: &Node| {
        let tasks = fs::read_dir(format!("/proc/{}/task", node.process().expect("a process"))).expect("its threads");
        let mut names = tasks.filter_map(|task| fs::read_to_string(task.ok()?.path().join("comm")).ok());
        names.any(|name| name == "roomraft-log\n")
    };
    let folder = tempfile::tempdir().expect("a directory");
    let to_file = started(Node::new(folder.path(), "s0").with(&["--adapter", "memory"])).await;
    let (to_pipe, _reader) = with_unread_log(folder.path()).await;
    assert_eq!([has_thread(&to_file), has_thread(&to_pipe)], [false, true]);
}

/// Starts a node whose standard error is a pipe, and logs far more than that holds.
async fn with_unread_log(folder: &std::path::Path) -> (Node, fs::File) {
    let pipe = folder.join("log");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().expect("mkfifo starts").success());
    let reader = fs::File::options().read(true).write(true).open(&pipe).expect("a pipe");
    let mut node = Node::new(folder, "s1").with(&["--adapter", "memory"]).with_variable("ROOMRAFT_OPS_TOKEN", TOKEN);
    node.send_errors_to(&pipe);
    let node = started(node).await;
    // Each action leaves a line with its reason.
    let url = format!("http://{}/admin/unban?id=ada&reason={}", node.ops, "x".repeat(8_000));
    until("dropped lines", async || {
        for _ in 0..50 {
            let request = ureq::post(&url).config().timeout_global(Some(DEADLINE)).build();
            request.header("Authorization", format!("Bearer {TOKEN}")).send_empty().expect("the node answers");
        }
        let metrics = node.http("/metrics").await?.to_string();
        let (_, count) = metrics.split_once("\\nroomraft_log_lines_dropped_total ").expect("the counter");
        if count.starts_with('0') { Err("none yet".to_owned()) } else { Ok(()) }
    })
    .await;
    (node, reader)
}

#[tokio::test]
async fn unread_log_stops_neither_players_nor_the_exit() {
    let folder = tempfile::tempdir().expect("a directory");
    let (mut node, _reader) = with_unread_log(folder.path()).await;
    Player::join(&node.gateway, "relay").await.expect("a seat");
    node.signal(Signal::SIGTERM);
    assert_eq!(node.exit().await.code(), Some(0));
}

#[tokio::test]
async fn reader_that_returns_learns_how_many_lines_were_dropped() {
    let folder = tempfile::tempdir().expect("a directory");
    let (_node, reader) = with_unread_log(folder.path()).await;
    let (found, report) = std::sync::mpsc::channel();
    let mut lines = BufReader::new(reader).lines().map_while(Result::ok);
    std::thread::spawn(move || found.send(lines.find(|line| line.contains("log lines were dropped"))));
    assert!(report.recv_timeout(DEADLINE).expect("a report").is_some_and(|line| line.contains(" lines=")));
}
