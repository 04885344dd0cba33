//! Damaged data and hostile bytes.

use std::{
    fs,
    io::Write,
    net::{TcpStream, UdpSocket},
    path::{Path, PathBuf},
};

use test_support::{
    player::Player,
    process::{Cluster, Node},
    wait::until,
};

/// Every file below a folder.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder").flatten() {
        let path = entry.path();
        if path.is_dir() { found.extend(files(&path)) } else { found.push(path) }
    }
    found
}

/// Deterministic pseudo-random bytes.
fn noise(length: usize) -> Vec<u8> {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()[0]
    };
    (0..length).map(|_| next()).collect()
}

async fn with_some_rooms() -> Cluster {
    let cluster = Cluster::started(3, &[]).await;
    for gateway in cluster.gateways() {
        let (player, _) = Player::join(&gateway, "relay").await.expect("a seat");
        player.cut();
    }
    cluster
}

async fn caught_up(cluster: &Cluster, node: &Node) {
    until("the repaired node at the others' place", || async {
        let (own, other) = (node.status().await?, cluster.any().status().await?);
        let applied = |status: &serde_json::Value| status["last_applied"].as_u64();
        if applied(&own) >= applied(&other) { Ok(()) } else { Err(format!("{own} behind {other}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_whose_database_is_damaged_returns_by_itself() {
    let mut cluster = with_some_rooms().await;
    let victim = cluster.follower().await;
    let node = &mut cluster.nodes[victim];
    until("a checkpoint", async || fs::metadata(node.data_dir.join("checkpoint"))).await;
    node.kill();
    for file in files(&node.data_dir.join("sled")) {
        fs::write(&file, noise(4096)).expect("a garbled file");
    }
    cluster.start().await;
    caught_up(&cluster, &cluster.nodes[victim]).await;
    assert!(cluster.nodes[victim].log().contains("takes the others' state"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_garbled_log_stops_the_node_with_a_clear_error() {
    let mut cluster = with_some_rooms().await;
    let victim = cluster.follower().await;
    cluster.nodes[victim].kill();
    let largest = files(&cluster.nodes[victim].data_dir.join("log"))
        .into_iter()
        .max_by_key(|file| fs::metadata(file).map_or(0, |metadata| metadata.len()))
        .expect("a log file");
    let mut bytes = fs::read(&largest).expect("the log");
    let (start, middle) = (bytes.len() / 4, bytes.len() / 2);
    let garbage = noise(middle - start);
    bytes[start..middle].copy_from_slice(&garbage);
    fs::write(&largest, bytes).expect("a garbled log");

    let node = &mut cluster.nodes[victim];
    node.start();
    let status = node.exit().await;
    assert_eq!(status.code(), Some(1), "it stops rather than lose data silently");
    let log = node.log();
    assert!(log.lines().rev().take(10).any(|line| line.contains("log") && line.contains("damaged")), "{log}");
    let gateway = cluster.any().gateway.clone();
    until("joins through the others", || async {
        Player::join(&gateway, "relay").await.map(drop).map_err(|error| format!("{error:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_port_tolerates_random_bytes() {
    let cluster = Cluster::started(3, &[]).await;
    for node in &cluster.nodes {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        for length in [1, 20, 200, 1200, 1400] {
            for _ in 0..50 {
                socket.send_to(&noise(length), &node.listen).expect("a datagram on its way");
            }
        }
        for address in [&node.gateway, &node.ops] {
            let mut stream = TcpStream::connect(address).expect("a connection");
            // The server may close the connection mid-write.
            let _ = stream.write_all(&noise(100_000));
        }
    }
    for node in &cluster.nodes {
        node.ready().await;
        Player::join(&node.gateway, "relay").await.expect("a join after the noise");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_files_are_reported_and_stop_no_node() {
    let cluster = Cluster::started(1, &["--bootstrap-expect", "1"]).await;
    let (node, elsewhere) = (cluster.any(), cluster.folder.path().join("elsewhere"));
    let until_listed = async |is_listed: bool| {
        until("the status", async || {
            let problems = node.status().await?["problems"].to_string();
            if problems.contains("faulty_storage") == is_listed { Ok(()) } else { Err(problems) }
        })
        .await;
    };
    fs::rename(node.data_dir.join("log"), &elsewhere).expect("moved");
    until_listed(true).await;
    fs::rename(&elsewhere, node.data_dir.join("log")).expect("moved back");
    until_listed(false).await;
    assert_eq!(node.log().matches(".wal is gone").count(), 1);

    fs::rename(&node.data_dir, &elsewhere).expect("moved");
    until_listed(true).await;
    node.ready().await;
}
