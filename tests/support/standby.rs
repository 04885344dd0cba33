//! Kills the server of an `arena` relay room, and checks that the standby preserved the room's state.

use serde_json::{Value, json};

use super::{
    player::Player,
    process::{Cluster, Node},
    snapshots::until_saved,
    wait::until,
};

/// Node arguments for these tests. Standby copies and snapshots keep their defaults.
pub const ARENA: [&str; 4] = ["--room", "arena=relay,max_players=4", "--redirect", "never"];
/// Size of the player's last message before the kill. Large enough to show in the `roomraft_standby_bytes` metric.
const LAST_MOVE_BYTES: usize = 10_000;

/// Checks that no player move is lost if node `owner` is killed after a standby has copied the room. The player
/// connects through node `gateway`.
pub async fn a_kill_loses_no_copied_move(cluster: &mut Cluster, owner: usize, gateway: usize) {
    let (mut player, room_id) = Box::pin(seated(cluster, owner, gateway)).await;
    // Wait for the snapshot triggered by the players joining. The next snapshot is up to 30 s away.
    until_saved(cluster, &room_id, 2, |_| true).await;
    for number in 1..=20 {
        set(&mut player, "move", &json!(number)).await;
    }
    assert_eq!(kill_after_a_copied_move(cluster, owner, &mut player, &room_id).await["move"], 20);
}

/// Checks that a new room survives if its server is killed right after the first player move.
pub async fn a_kill_spares_a_new_room(cluster: &mut Cluster, owner: usize, gateway: usize) {
    let (mut player, room_id) = Box::pin(seated(cluster, owner, gateway)).await;
    kill_after_a_copied_move(cluster, owner, &mut player, &room_id).await;
    set(&mut player, "move", &json!(1)).await;
}

/// Sends a move for a player and waits until a standby has copied the move. Then kills the room's server before any
/// snapshot contains the move. Returns the restored state, which must include the move.
async fn kill_after_a_copied_move(cluster: &mut Cluster, owner: usize, player: &mut Player, room_id: &str) -> Value {
    let version = async || cluster.nodes[owner].snapshot_version(room_id).await.expect("a snapshot from the start");
    let mut last = String::new();
    loop {
        let before = version().await;
        last += &"x".repeat(LAST_MOVE_BYTES);
        set(player, "last", &json!(last)).await;
        until("the last move on a standby", async || {
            let mut kept = Vec::new();
            for node in &cluster.nodes {
                kept.push(standby_bytes(node).await?);
            }
            // Once a snapshot has the move, the room may delete its copy before the metric shows it.
            let is_safe = kept.iter().any(|bytes| *bytes > last.len()) || version().await != before;
            if is_safe { Ok(()) } else { Err(format!("{kept:?}")) }
        })
        .await;
        // Retry if a snapshot was saved meanwhile, because it may contain the move.
        if version().await == before {
            break;
        }
    }
    cluster.nodes[owner].kill();
    let restored = player.heard("$state").await.expect("the room's state from its next server");
    assert!(restored["last"] == last, "the room has gone back to its snapshot");
    restored
}

async fn seated(cluster: &Cluster, owner: usize, gateway: usize) -> (Player, String) {
    // Create rooms until one is placed on `owner`. Placement follows load, so few attempts are needed.
    let (creator, place) = until("a room on that node", async || {
        let creator = Player::connect(&cluster.nodes[owner].gateway).await.expect("a connection");
        let joined = creator.join_with(json!({ "roomType": "arena", "private": true })).await.expect("a room");
        if cluster.nodes[owner].runs(&joined.1.room_id).await? { Ok(joined) } else { Err("elsewhere".to_owned()) }
    })
    .await;
    let player = Player::connect(&cluster.nodes[gateway].gateway).await.expect("a connection");
    let (mut player, _) = player.join_with(json!({ "roomId": place.room_id })).await.expect("a seat");
    player.heard("$state").await.expect("the first state");
    tokio::spawn(creator.undisturbed());
    (player, place.room_id)
}

async fn set(player: &mut Player, key: &str, value: &Value) {
    player.say("$set", json!({ "key": key, "value": value })).await.expect("a connection");
    while player.heard("$state").await.expect("an acknowledged write")[key] != *value {}
}

pub async fn standby_bytes(node: &Node) -> Result<usize, String> {
    let metrics = node.http("/metrics").await?;
    let mut lines = metrics.as_str().unwrap_or_default().lines();
    Ok(lines.find_map(|line| line.strip_prefix("roomraft_standby_bytes ")?.parse().ok()).unwrap_or(0))
}
