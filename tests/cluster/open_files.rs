//! Tests a low open-file limit: listeners leave descriptors for storage, and running out produces a clear error.

use serde_json::json;
use test_support::{player::Player, process::Cluster, wait::until_promptly};
use tokio::net::TcpStream;

/// Creates a one-node cluster that takes frequent room snapshots and Raft snapshots, so it keeps opening new files.
fn alone(open_files: u32) -> Cluster {
    let arguments = ["--bootstrap-expect", "1", "--snapshot-log-bytes", "65536", "--snapshot-interval-ms", "50"];
    let mut cluster = Cluster::new(1, &[&arguments[..], &["--player-data-bytes-max", "950000"]].concat());
    let node = cluster.nodes.remove(0).with_open_files(open_files);
    cluster.nodes.push(node);
    cluster
}

async fn idle_connections(address: &str, count: usize) -> Vec<TcpStream> {
    let mut idle = Vec::new();
    for _ in 0..count {
        idle.push(TcpStream::connect(address).await.expect("connected, or in the backlog"));
    }
    idle
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connections_leave_descriptors_for_storage_and_health_checks() {
    let mut cluster = alone(256);
    cluster.start().await;
    let node = cluster.any();
    let (mut player, _) = Player::join(&node.gateway, "relay").await.expect("a seat");
    player.say("$set", json!({ "key": "map", "value": "x".repeat(30_000) })).await.expect("a connection");
    let _idle = (idle_connections(&node.gateway, 200).await, idle_connections(&node.ops, 200).await);

    let snapshots = || node.log().matches("made a Raft snapshot").count();
    let (before, mut moves) = (snapshots(), 0);
    until_promptly("two more Raft snapshots", async || {
        moves += 1;
        player.say("$set", json!({ "key": "move", "value": moves })).await.expect("the node runs");
        while player.heard("$state").await.expect("the node runs")["move"] != moves {}
        node.http("/readyz").await.expect("a health check is answered");
        if snapshots() >= before + 2 { Ok(()) } else { Err("fewer") }
    })
    .await;
    assert!(!node.log().contains("cannot accept"), "{}", node.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: prlimit")]
async fn descriptor_exhaustion_error_mentions_ulimit() {
    let mut cluster = alone(256);
    cluster.start().await;
    let node = &mut cluster.nodes[0];
    // A node runs on until its log needs a new file, which large saves bring about soon.
    let input = json!({ "roomType": "relay", "playerData": { "inventory": "x".repeat(900_000) } });
    let player = Player::connect(&node.gateway).await.expect("a connection");
    let (mut player, _) = player.join_with(input).await.expect("a seat");
    // Simulate a game that has used up all file descriptors.
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{Pid, Resource, Rlimit, prlimit};

        let process = node.process().and_then(|id| Pid::from_raw(id.try_into().ok()?)).expect("it runs");
        prlimit(Some(process), Resource::Nofile, Rlimit { current: Some(3), maximum: Some(256) }).expect("lowered");
    }
    for moves in 0..1_000 {
        let said = player.say("$set", json!({ "key": "move", "value": moves })).await;
        if said.is_err() || player.heard("$state").await.is_err() {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }

    assert_eq!(node.exit().await.code(), Some(1));
    let log = node.log();
    // The exit message may not be the last line: a room may still log a failed save.
    let last_words = log.lines().find(|line| line.starts_with("roomraft: ")).expect("a reason");
    assert!(last_words.contains("ulimit -n") && !last_words.contains("disk"), "{log}");
}
