//! `roomraft loadtest` against real nodes: output, cleanup and error messages.

use std::process::Stdio;

use futures_util::{SinkExt, StreamExt};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use test_support::{
    command::{Ended, ended, roomraft, run},
    ports::free_port,
    process::{Cluster, Node},
    signals::send,
    wait::until,
};
use tokio::net::TcpListener;
use tokio_tungstenite::{accept_async, tungstenite::Message};

use crate::memory_node::node;

/// Runs a load test to completion without blocking the runtime.
async fn loadtest(arguments: &[&str]) -> Ended {
    let arguments: Vec<String> = ["loadtest"].iter().chain(arguments).map(|part| (*part).to_owned()).collect();
    let run = move || run(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
    tokio::task::spawn_blocking(run).await.expect("it does not panic")
}

/// Waits until `node` reports no players and no rooms.
async fn until_empty(node: &Node) {
    until("an empty cluster", || async {
        let status = node.status().await?;
        let empty = status["players"]["total"] == 0 && status["rooms"]["total"] == 0;
        if empty { Ok(()) } else { Err(format!("{} {}", status["players"], status["rooms"])) }
    })
    .await;
}

#[tokio::test]
async fn short_run_prints_a_table_and_cleans_up() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let node = node(&folder, &[]).await;
    let told = loadtest(&["--gateway", &node.gateway, "--callers", "3", "--seconds", "1"]).await;
    assert_eq!((told.code, told.stderr.as_str()), (Some(0), ""), "{}", told.stdout);
    let rows: Vec<Vec<&str>> = told.stdout.lines().map(|line| line.split_whitespace().collect()).collect();
    for phase in ["connects", "joins", "messages"] {
        let row = rows.iter().find(|row| row.first() == Some(&phase)).expect(phase);
        assert!(row[1].parse::<u64>().is_ok_and(|count| count > 0), "{}", told.stdout);
        assert_eq!(row.last(), Some(&"0"), "no errors: {}", told.stdout);
    }
    until_empty(&node).await;
}

#[tokio::test]
async fn discovers_all_gateways_and_prints_json_rows() {
    let cluster = Cluster::started(3, &["--lease-ms", "60000"]).await;
    let ops = &cluster.nodes[1].ops;
    let told = loadtest(&["--ops", ops, "--callers", "6", "--seconds", "1", "--message-bytes", "3000", "--json"]).await;
    assert_eq!((told.code, told.stderr.as_str()), (Some(0), ""), "{}", told.stdout);
    let rows: Vec<Value> = told.stdout.lines().map(|line| serde_json::from_str(line).expect("a row")).collect();
    let phases: Vec<&str> = rows.iter().filter_map(|row| row["phase"].as_str()).collect();
    assert_eq!(phases, ["connects", "joins", "messages"]);
    for row in &rows {
        assert!(row["count"].as_u64() > Some(0), "{row}");
        assert!(row["p50_ms"].as_f64() <= row["p99_ms"].as_f64(), "{row}");
        assert!(row["p999_ms"].as_f64() <= row["max_ms"].as_f64(), "{row}");
        assert_eq!(row["errors"], json!({}), "{row}");
    }
    assert!(rows[1]["redirected"].as_f64() > Some(0.0), "players share rooms over three servers: {}", rows[1]);
    until_empty(&cluster.nodes[0]).await;
}

#[tokio::test]
async fn a_single_phase_can_be_selected_by_flag() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let node = node(&folder, &["--room", "arena=relay,max_players=2"]).await;
    let short = ["--gateway", &node.gateway, "--room-type", "arena", "--callers", "2", "--seconds", "1", "--json"];
    for only in ["joins", "messages"] {
        let told = loadtest(&[&short[..], &["--only", only]].concat()).await;
        assert_eq!(told.code, Some(0), "{}", told.stderr);
        let rows: Vec<Value> = told.stdout.lines().map(|line| serde_json::from_str(line).expect("a row")).collect();
        let phases: Vec<&Value> = rows.iter().map(|row| &row["phase"]).collect();
        assert_eq!(phases, ["connects", only]);
    }
}

#[tokio::test]
async fn message_phase_fails_in_single_seat_rooms() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let node = node(&folder, &["--room", "cell=relay,max_players=1"]).await;
    let arguments = ["--room-type", "cell", "--callers", "1", "--seconds", "1", "--only", "messages", "--json"];
    let told = loadtest(&[&["--gateway", &node.gateway], &arguments[..]].concat()).await;
    assert_eq!(told.code, Some(1), "{}", told.stderr);
    assert!(
        told.stderr.contains("none of the messages succeeded") && told.stderr.contains("NOT_FOUND"),
        "{}",
        told.stderr
    );
    let row: Value = serde_json::from_str(told.stdout.lines().last().expect("a row")).expect("JSON");
    assert!(row["errors"]["NOT_FOUND"]["count"].as_u64() > Some(0), "{row}");
    until_empty(&node).await;
}

#[tokio::test]
async fn ctrl_c_prints_partial_results() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let node = node(&folder, &[]).await;
    let mut command = roomraft();
    command.args(["loadtest", "--gateway", &node.gateway, "--callers", "2", "--seconds", "3600", "--json"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    until("players", || async {
        let status = node.status().await?;
        if status["players"]["total"].as_u64() >= Some(6) { Ok(()) } else { Err(status["players"].to_string()) }
    })
    .await;
    send(&child, Signal::SIGINT);
    let _ = until("its end", || {
        let ended = child.try_wait().expect("a process of ours");
        async move { ended.ok_or("it still runs") }
    })
    .await;
    let told = ended(child.wait_with_output().expect("its output"));
    assert_eq!((told.code, told.stderr.as_str()), (Some(0), ""), "{}", told.stdout);
    let rows: Vec<Value> = told.stdout.lines().map(|line| serde_json::from_str(line).expect("a row")).collect();
    assert_eq!(rows.len(), 2, "messages had not begun: {}", told.stdout);
    assert!(rows[1]["count"].as_u64() > Some(0), "{}", rows[1]);
    until_empty(&node).await;
}

#[test]
fn unreachable_target_prints_a_one_line_error() {
    let nobody = format!("127.0.0.1:{}", free_port());
    for flag in ["--gateway", "--ops"] {
        let told = run(&["loadtest", flag, &nobody, "--seconds", "1"]);
        assert_eq!((told.code, told.stdout.as_str()), (Some(1), ""), "{flag}: {}", told.stderr);
        assert_eq!(told.stderr.lines().count(), 1, "{flag}: {}", told.stderr);
        assert!(told.stderr.contains(&nobody) && told.stderr.contains(flag), "{flag}: {}", told.stderr);
    }
}

#[test]
fn invalid_flag_exits_with_code_2() {
    let wrong = [
        ["--gateway", "http://127.0.0.1:3000"],
        ["--gateway", "a b:3000"],
        ["--callers", "0"],
        ["--callers", "-1"],
        ["--seconds", "0"],
        ["--message-bytes", "2000000"],
        ["--packets-per-second", "-5"],
        ["--only", "everything"],
        ["--room-type", ""],
        ["--ops", "nowhere"],
    ];
    for [flag, value] in wrong {
        let told = run(&["loadtest", flag, value]);
        assert_eq!((told.code, told.stdout.as_str()), (Some(2), ""), "{flag} {value}: {}", told.stderr);
        assert_eq!(told.stderr.lines().count(), 1, "{flag} {value}: {}", told.stderr);
        assert!(told.stderr.contains(flag), "{flag} {value}: {}", told.stderr);
    }
}

#[tokio::test]
async fn unknown_room_type_fails_immediately() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let node = node(&folder, &[]).await;
    let told = loadtest(&["--gateway", &node.gateway, "--room-type", "nowhere", "--seconds", "3600"]).await;
    assert_eq!((told.code, told.stdout.as_str()), (Some(1), ""), "{}", told.stderr);
    for named in ["NOT_FOUND", "--room-type", &node.gateway] {
        assert!(told.stderr.contains(named), "{}", told.stderr);
    }
}

#[tokio::test]
async fn malformed_responses_print_a_one_line_error() {
    let answers: [(Answer, &str); 4] = [
        (|id, _| json!([1, id, { "what": 5 }]).to_string(), "something else"),
        (|id, _| json!([2, id, "A\u{1b}[2JCODE", "x".repeat(100_000)]).to_string(), "refused JoinRoom"),
        (|id, own| json!([1, id, { "redirect": own, "roomId": "r" }]).to_string(), "redirected more than"),
        (|id, _| json!([1, id, { "redirect": "http://b a", "roomId": "r" }]).to_string(), "not a server address"),
    ];
    for (answer, word) in answers {
        let own = mock_server(answer).await;
        let told = loadtest(&["--gateway", &own, "--callers", "2", "--seconds", "1"]).await;
        assert_eq!((told.code, told.stdout.as_str()), (Some(1), ""), "{word}: {}", told.stderr);
        assert_eq!(told.stderr.lines().count(), 1, "{word}: {}", told.stderr);
        assert!(told.stderr.contains(word), "{word}: {}", told.stderr);
        assert!(told.stderr.len() < 1000, "{word}: {}", told.stderr);
        assert!(!told.stderr.contains('\u{1b}') && !told.stderr.contains("panicked"), "{word}: {}", told.stderr);
    }
}

/// Builds a mock response from the call id and the mock server's address.
type Answer = fn(&Value, &str) -> String;

/// Starts a mock server that responds to every call with `answer`. Returns its address.
async fn mock_server(answer: Answer) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let own = listener.local_addr().expect("a bound socket").to_string();
    let address = own.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let own = own.clone();
            tokio::spawn(async move {
                let mut socket = accept_async(stream).await.expect("a WebSocket");
                while let Some(Ok(Message::Text(text))) = socket.next().await {
                    let request: Value = serde_json::from_str(&text).expect("a packet");
                    if socket.send(Message::text(answer(&request[1], &own))).await.is_err() {
                        return;
                    }
                }
            });
        }
    });
    address
}
