//! Slow log flushes delay commits but have no other effect.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use test_support::{player::Player, process::Cluster, wait::until};
use tokio::time::timeout;

/// Waits until no survivor lists `dead` as a server or as the leader, and prints the elapsed time.
async fn is_gone(cluster: &Cluster, dead: &str) {
    let killed = Instant::now();
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        until("a leader, and the registry without the dead server", || async {
            let status = node.status().await?;
            let listed = status["servers"].as_array().cloned().unwrap_or_default();
            let gone = listed.len() == 2 && listed.iter().all(|server| server["serverId"] != dead);
            let led = status["leader"].is_string() && status["leader"] != dead;
            if gone && led { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }
    println!("{dead} was gone after {} ms", killed.elapsed().as_millis());
}

async fn joins_work(cluster: &Cluster) {
    for gateway in cluster.gateways() {
        until("a join", || async {
            Player::join(&gateway, "relay").await.map(drop).map_err(|error| format!("{error:?}"))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn elections_and_failure_detection_work_on_slow_disks() {
    let mut cluster = Cluster::new(3, &[]);
    for node in &mut cluster.nodes {
        node.failpoints = "log::flush=sleep(1000)".to_owned();
    }
    let started = Instant::now();
    for node in &mut cluster.nodes {
        node.start();
    }
    cluster.leader().await;
    cluster.start().await;
    println!("ready after {} ms", started.elapsed().as_millis());
    // A busy machine may cause an occasional election, but not in every round.
    let mut leader = cluster.leader().await;
    for round in 0.. {
        joins_work(&cluster).await;
        let before = std::mem::replace(&mut leader, cluster.leader().await);
        if leader == before {
            break;
        }
        assert!(round < 3, "writing disturbs the leader each time");
    }

    let dead = cluster.nodes[leader].server_id.clone();
    cluster.nodes[leader].kill();
    is_gone(&cluster, &dead).await;
    joins_work(&cluster).await;
    cluster.start().await;

    let follower = cluster.follower().await;
    let dead = cluster.nodes[follower].server_id.clone();
    cluster.nodes[follower].kill();
    is_gone(&cluster, &dead).await;
    joins_work(&cluster).await;
}

#[tokio::test]
async fn slow_leader_transfers_leadership_before_stopping() {
    let mut cluster = Cluster::new(3, &[]);
    for node in &mut cluster.nodes {
        node.failpoints = "log::flush=sleep(500)".to_owned();
    }
    cluster.start().await;
    let leader = cluster.leader().await;
    let node = &mut cluster.nodes[leader];
    node.signal(Signal::SIGTERM);
    assert!(node.exit().await.success());
    assert!(node.log().contains("leadership was handed over"));
}

#[tokio::test]
async fn node_with_a_hung_disk_exits_within_25_seconds() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1"]);
    cluster.nodes[0].failpoints = "log::flush=20*off->sleep(600000)".to_owned();
    cluster.start().await;
    let node = &mut cluster.nodes[0];
    // Trigger log flushes by joining players.
    let mut players = Vec::new();
    until("the disk hangs", async || {
        players.push(timeout(Duration::from_millis(500), Player::join(&node.gateway, "relay")).await);
        let metrics = node.http("/metrics").await?.to_string();
        if metrics.contains("roomraft_raft_log_sync_seconds_count 20") { Ok(()) } else { Err(metrics) }
    })
    .await;
    node.signal(Signal::SIGTERM);
    let status = timeout(Duration::from_secs(25), node.exit()).await.expect("it exits in time");
    assert_eq!(status.code(), Some(1));
    assert!(node.log().contains("check its disk"));
}
