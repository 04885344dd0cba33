//! Fast failover helpers for all backends.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::timeout;

use super::{
    player::Player,
    process::{Cluster, Node},
    wait::until,
};

/// Node arguments with leases that outlast any test, so that only fast failover can cause a takeover.
pub const ARGUMENTS: [&str; 10] = [
    "--lease-ms",
    "300000",
    "--server-ttl-ms",
    "300000",
    "--room",
    "arena=relay,reconnect_grace_ms=60000",
    "--snapshot-interval-ms",
    "100",
    "--fast-failover",
    "true",
];

/// Fetches the value of the unlabelled metric `name` from `node`.
pub async fn metric(node: &Node, name: &str) -> Result<u64, String> {
    let page = node.http("/metrics").await?;
    let value = page.as_str().unwrap_or_default().lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.ok_or_else(|| format!("no {name} at {}", node.server_id))
}

pub async fn until_metric(node: &Node, name: &str, wanted: u64) {
    until(&format!("{name} {wanted} at {}", node.server_id), async || {
        metric(node, name).await.and_then(|found| if found == wanted { Ok(()) } else { Err(found.to_string()) })
    })
    .await;
}

pub async fn until_watched(node: &Node) {
    until_metric(node, "roomraft_witnesses", 2).await;
}

/// Fetches the registry record of `server_id` from the node `at`. Fails unless the server is online.
pub async fn record(at: &Node, server_id: &str) -> Result<Value, String> {
    let status = at.status().await?;
    let found = status["servers"].as_array().into_iter().flatten().find(|server| server["serverId"] == server_id);
    found.cloned().ok_or_else(|| format!("{server_id} is not online"))
}

/// Creates a room on `victim` with a saved score of 7. Returns a directly connected player and a relayed player.
async fn saved_match(cluster: &Cluster, victim: usize) -> (Player, Player) {
    let node = &cluster.nodes[victim];
    let (host, place) = until("a room on the node to be killed", async || {
        let player = Player::connect(&node.gateway).await.expect("a connection");
        let (host, place) = player.join_with(json!({ "roomType": "arena", "private": true })).await.expect("a seat");
        if node.runs(&place.room_id).await? { Ok((host, place)) } else { Err("it is elsewhere".to_owned()) }
    })
    .await;
    let other = cluster.nodes.iter().find(|other| other.is_running() && other.server_id != node.server_id);
    let guest = Player::connect(&other.expect("a survivor").gateway).await.expect("a connection");
    let (mut guest, _) = guest.join_with(json!({ "roomId": place.room_id })).await.expect("a relayed seat");
    guest.say("$set", json!({ "key": "score", "value": 7 })).await.expect("a connection");
    while guest.heard("$state").await.expect("the room")["score"] != 7 {}
    let saved = until("a snapshot", || node.snapshot_version(&place.room_id)).await;
    // Wait for two more saves, so that the snapshot is sure to include both the score and the guest.
    until("later snapshots", async || {
        guest.say("$set", json!({ "key": "noise", "value": rand::random::<u32>() })).await.expect("a connection");
        let version = node.snapshot_version(&place.room_id).await?;
        if version > saved + 1 { Ok(()) } else { Err(version.to_string()) }
    })
    .await;
    (host, guest)
}

/// Kills a node that runs a room, and waits until a relayed player can continue with the same state.
pub async fn kill_and_play_on(cluster: &mut Cluster, victim: usize) {
    let (_host, mut guest) = Box::pin(saved_match(cluster, victim)).await;
    until_watched(&cluster.nodes[victim]).await;
    cluster.nodes[victim].kill();
    let mut score = Value::Null;
    until("the room on another server", async || {
        guest.say("$set", json!({ "key": "after", "value": true })).await.expect("its socket stays open");
        while let Ok(state) = timeout(Duration::from_millis(100), guest.heard("$state")).await {
            let state = state.expect("its socket stays open");
            if state.get("score").is_some() {
                score = state["score"].clone();
            }
            if state["after"] == true {
                return Ok(());
            }
        }
        Err("silence")
    })
    .await;
    assert_eq!(score, 7, "the new owner has sent the saved state");
}
