//! Apart from the log, a data directory shrinks when the live data does.

use std::{fs, path::Path};

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    player::{Place, Player},
    process::{Cluster, Node},
    releases::Release,
    wait::until,
};
use tokio::task::JoinSet;

const MB: u64 = 1_000_000;

/// A one-node cluster with the room type `world`. `options` is appended to the type's definition.
fn alone(options: &str, arguments: &[&str]) -> Cluster {
    let world = format!("world=relay,max_players=1,{options}");
    let common = ["--bootstrap-expect", "1", "--player-data-bytes-max", "950000", "--room", &world];
    Cluster::new(1, &[&common[..], arguments].concat())
}

/// Joins with 900 KB of player data to get a large snapshot, since a relay room's own state is small.
async fn in_a_large_room(node: &Node) -> (Player, Place) {
    let player = Player::connect(&node.gateway).await.expect("a connection");
    let input = json!({ "roomType": "world", "playerData": { "inventory": "x".repeat(900_000) } });
    player.join_with(input).await.expect("a seat")
}

/// Total size of the files under `path`, in bytes. Tolerates concurrent deletion.
pub(crate) fn size(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |metadata| metadata.len()),
    }
}

async fn until_size(node: &Node, part: &str, is_right: impl Fn(u64) -> bool) {
    until(&format!("the size of {part}"), async || {
        let bytes = size(&node.data_dir.join(part));
        if is_right(bytes) { Ok(()) } else { Err(bytes) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_and_raft_snapshot_shrink_after_rooms_end() {
    // The log grows enough to trigger exactly one Raft snapshot.
    let mut cluster = alone("reconnect_grace_ms=0", &["--snapshot-log-bytes", "20000000"]);
    cluster.start().await;
    let (node, mut players) = (cluster.any(), JoinSet::new());
    while size(&node.data_dir.join("snapshots")) < 18 * MB {
        assert!(players.len() < 100, "no Raft snapshot has the rooms");
        players.spawn(in_a_large_room(node).await.0.undisturbed());
    }
    drop(players);
    until_size(node, "sled", |bytes| bytes < 2 * MB).await;
    until_size(node, "snapshots", |bytes| bytes < 17 * MB).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the release before the last"]
async fn store_written_before_the_last_release_shrinks_after_an_upgrade() {
    let mut cluster = alone("reconnect_grace_ms=600000,snapshot_interval_ms=300", &[]);
    cluster.nodes[0].program = Some(Release::BeforeLast.program());
    cluster.start().await;
    let (mut player, place) = in_a_large_room(cluster.any()).await;
    let (node, mut moves) = (cluster.any(), 0);
    while size(&node.data_dir.join("sled")) < 40 * MB {
        moves += 1;
        assert!(moves < 1_000, "the store does not grow");
        let before = node.snapshot_version(&place.room_id).await.ok();
        player.say("$set", json!({ "key": "move", "value": moves })).await.expect("a connection");
        while player.heard("$state").await.expect("an acknowledged write")["move"] != moves {}
        until("a save", async || match node.snapshot_version(&place.room_id).await? {
            version if Some(version) > before => Ok(()),
            version => Err(version.to_string()),
        })
        .await;
    }
    cluster.nodes[0].signal(Signal::SIGTERM);
    assert!(cluster.nodes[0].exit().await.success());

    cluster.nodes[0].program = None;
    cluster.start().await;
    let node = cluster.any();
    until_size(node, "sled", |bytes| bytes < 5 * MB).await;
    assert!(!node.log().contains("sled is rebuilt"), "the older store is opened as it is");
    let mut again = Player::connect(&node.gateway).await.expect("a connection");
    again.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await.expect("its seat");
    assert_eq!(again.heard("$state").await.expect("the state")["move"], moves);
}
