//! Apart from the log, a data directory shrinks when the live data does. The last release's directory is migrated.

use std::{
    fs,
    path::{Path, PathBuf},
};

use nix::sys::signal::Signal;
use roomraft::registry::Format;
use serde_json::json;
use test_support::{
    player::{Place, Player},
    process::{Cluster, Node},
    releases::Release,
    wait::{until, until_promptly},
};
use tokio::task::JoinSet;

use crate::relay::{comes_back, saved};

const MB: u64 = 1_000_000;

/// A one-node cluster with the room type `world`. `options` is appended to the type's definition.
fn alone(options: &str, arguments: &[&str]) -> Cluster {
    let world = format!("world=relay,max_players=1,{options}");
    let common = ["--bootstrap-expect", "1", "--player-data-bytes-max", "950000", "--room", &world];
    Cluster::new(1, &[&common[..], arguments].concat())
}

/// Joins with this much player data to get a large snapshot, since a relay room's own state is small.
async fn in_a_room_of(node: &Node, bytes: usize) -> (Player, Place) {
    let player = Player::connect(&node.gateway).await.expect("a connection");
    let input = json!({ "roomType": "world", "playerData": { "inventory": "x".repeat(bytes) } });
    player.join_with(input).await.expect("a seat")
}

/// Total size of the files under `path`, in bytes. Tolerates concurrent deletion.
pub(crate) fn size(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |metadata| metadata.len()),
    }
}

/// The pack files, oldest first.
fn packs(node: &Node) -> Vec<PathBuf> {
    let entries = fs::read_dir(node.data_dir.join("packs")).expect("a folder");
    let mut packs: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    packs.sort();
    packs
}

async fn until_size(node: &Node, part: &str, is_right: impl Fn(u64) -> bool) {
    until(&format!("the size of {part}"), async || {
        let bytes = size(&node.data_dir.join(part));
        if is_right(bytes) { Ok(()) } else { Err(bytes) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packs_shrink_after_rooms_end() {
    // The log grows enough to trigger at most one Raft snapshot.
    let mut cluster = alone("reconnect_grace_ms=0", &["--snapshot-log-bytes", "20000000"]);
    cluster.start().await;
    let (node, mut players) = (cluster.any(), JoinSet::new());
    while size(&node.data_dir.join("packs")) < 18 * MB {
        assert!(players.len() < 100, "the rooms are not in the packs");
        players.spawn(in_a_room_of(node, 900_000).await.0.undisturbed());
    }
    let mut sealed = packs(node);
    // Only the newest can be open, and the first is full or older than a Raft snapshot.
    sealed.truncate(sealed.len().max(2) - 1);
    assert!(!sealed.is_empty());
    drop(players);
    // Two open packs can stay until the next Raft snapshot: one for new rooms, and one for those that a compaction
    // has copied while the others ended.
    until("only open packs", async || {
        let left = packs(node);
        if left.len() <= 2 && !left.iter().any(|pack| sealed.contains(pack)) { Ok(()) } else { Err(left) }
    })
    .await;
    until_size(node, "sled", |bytes| bytes < 4 * MB).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn purged_directory_of_the_last_release_migrates_and_rolls_back() {
    let from = Release::Last;
    let mut cluster = alone("reconnect_grace_ms=600000,snapshot_interval_ms=50", &["--snapshot-log-bytes", "65536"]);
    cluster.nodes[0].program = Some(from.program());
    cluster.start().await;
    let mut places = vec![save_a_room_into_a_raft_snapshot(cluster.any(), 0).await];
    let (old, newest) = (from.format(), &*Format::NEWEST.number().to_string());
    let restarts = [
        (Signal::SIGTERM, None, old),
        (Signal::SIGTERM, Some(from), old),
        (Signal::SIGKILL, None, old),
        (Signal::SIGKILL, Some(from), old),
        (Signal::SIGTERM, None, newest),
        (Signal::SIGKILL, None, newest),
    ];
    for (signal, release, format) in restarts {
        let node = &mut cluster.nodes[0];
        node.signal(signal);
        assert_eq!(node.exit().await.success(), signal == Signal::SIGTERM);
        node.program = release.map(Release::program);
        node.set_variable("ROOMRAFT_FORMAT_MAX", format);
        cluster.start().await;
        let node = cluster.any();
        for (number, place) in places.iter().enumerate() {
            let mut player = comes_back(&node.gateway, place).await;
            assert_eq!(player.heard("$state").await.expect("the state")["number"], number);
        }
        places.push(save_a_room_into_a_raft_snapshot(node, places.len()).await);
    }
}

/// Saves `number` in a new room. Then another room writes until three more Raft snapshots have purged the log.
async fn save_a_room_into_a_raft_snapshot(node: &Node, number: usize) -> Place {
    let mut seat = Player::join(&node.gateway, "world").await.expect("a seat");
    seat.0.say("$set", json!({ "key": "number", "value": number })).await.expect("a connection");
    while seat.0.heard("$state").await.expect("an acknowledged write")["number"] != number {}
    saved(node, &mut seat).await;

    let snapshots = || node.log().matches("made a Raft snapshot").count();
    let (before, mut writer) = (snapshots(), in_a_room_of(node, 30_000).await);
    until_promptly("three more Raft snapshots", async || {
        saved(node, &mut writer).await;
        if snapshots() >= before + 3 { Ok(()) } else { Err(snapshots() - before) }
    })
    .await;
    seat.1
}
