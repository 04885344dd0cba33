//! Recovery after disk loss, from a backup or from the last surviving node.

use std::{fs, path::Path};

use serde_json::{Value, json};
use test_support::{
    command::{Ended, ended, roomraft},
    player::{Place, Player},
    process::{Cluster, Node},
    wait::until,
};

use crate::relay::{comes_back, saved, seated};

const ROOM: [&str; 4] =
    ["--snapshot-interval-ms", "100", "--room", "arena=relay,max_players=2,reconnect_grace_ms=600000"];

/// A backup in the oldest format. It contains one room with two players and the state `"number": 7`.
const EARLIER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/earlier.backup");

/// Runs a command with the cluster's secret on a blocking thread.
pub(crate) async fn command(cluster: &Cluster, arguments: &[&str]) -> Ended {
    let (secret, arguments) = (cluster.folder.path().join("secret"), arguments.join("\n"));
    let run = move || {
        ended(roomraft().args(arguments.lines()).env("ROOMRAFT_SECRET_FILE", secret).output().expect("it starts"))
    };
    tokio::task::spawn_blocking(run).await.expect("no panic")
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a path of text")
}

pub(crate) fn done(told: Ended) -> String {
    assert_eq!(told.code, Some(0), "{}{}", told.stdout, told.stderr);
    told.stdout
}

/// Starts a cluster, fills some rooms and waits until they are saved. Returns the cluster and the players.
async fn played() -> (Cluster, Vec<(Player, Place)>) {
    let cluster = Cluster::started(3, &ROOM).await;
    let mut players = Vec::new();
    for number in 0..6 {
        // Each room gets two players. The second player overwrites the number that the first stored in the state.
        players.push(seated(&cluster.nodes[number / 2], number).await);
    }
    for seat in players.iter_mut().skip(1).step_by(2) {
        saved(cluster.any(), seat).await;
    }
    (cluster, players)
}

fn lose(node: &mut Node) {
    node.kill();
    fs::remove_dir_all(&node.data_dir).expect("its disk is gone");
}

async fn epochs(node: &Node) -> Vec<u64> {
    node.rooms().await.expect("rooms").iter().map(|room| room["epoch"].as_u64().expect("an epoch")).collect()
}

async fn every_player_finds_its_room(cluster: &Cluster, players: &[(Player, Place)]) {
    for (number, (_, place)) in players.iter().enumerate() {
        let mut player = comes_back(&cluster.nodes[(number + 1) % 3].gateway, place).await;
        let state = player.heard("$state").await.expect("the state");
        assert_eq!(state["number"], number | 1, "the state of {}", place.room_id);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_restores_a_cluster_after_total_disk_loss() {
    let (mut cluster, players) = played().await;
    let (backup, ops) = (cluster.folder.path().join("game.backup"), cluster.nodes[1].ops.clone());
    let told = done(command(&cluster, &["backup", "--output", text(&backup), "--ops", &ops]).await);
    assert!(told.contains("3 rooms, 3 of them with a saved state") && told.contains("6 players"), "{told}");
    cluster.nodes.iter_mut().for_each(lose);

    let folder = cluster.nodes[0].data_dir.clone();
    let look = done(command(&cluster, &["restore", "--input", text(&backup), "--check", "--json"]).await);
    assert_eq!(serde_json::from_str::<Value>(&look).expect("JSON")["contents"]["players"], 6);
    assert!(!folder.exists(), "a check changes nothing");
    // A fresh volume contains `lost+found`.
    fs::create_dir_all(folder.join("lost+found")).expect("created");
    done(command(&cluster, &["restore", "--input", text(&backup), "--data-dir", text(&folder)]).await);
    let again = command(&cluster, &["restore", "--input", text(&backup), "--data-dir", text(&folder)]).await;
    assert!(again.code == Some(1) && again.stderr.contains("is not empty"), "{}", again.stderr);

    cluster.nodes[0].start();
    cluster.nodes[0].ready().await;
    cluster.start().await;
    every_player_finds_its_room(&cluster, &players).await;
    let status = cluster.any().status().await.expect("a status");
    assert_eq!(status["members"].as_array().map(Vec::len), Some(3), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_node_outwaits_the_longer_lease_of_its_predecessor() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1"]);
    // As between distant servers.
    cluster.nodes[0].set_variable("ROOMRAFT_LEASE_MS", "5000");
    cluster.start().await;
    let backup = cluster.folder.path().join("game.backup");
    done(command(&cluster, &["backup", "--output", text(&backup), "--ops", &cluster.nodes[0].ops]).await);
    lose(&mut cluster.nodes[0]);
    let folder = cluster.nodes[0].data_dir.clone();
    done(command(&cluster, &["restore", "--input", text(&backup), "--data-dir", text(&folder)]).await);
    cluster.nodes[0].set_variable("ROOMRAFT_LEASE_MS", "1200");
    cluster.start().await;
    assert!(cluster.nodes[0].log().contains("waiting until the lease of another node"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_match_is_marked_to_wait_for_its_players() {
    // No server runs its type, so the mark stays in sight.
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1", "--room", "other=relay"]);
    let folder = cluster.nodes[0].data_dir.clone();
    done(command(&cluster, &["restore", "--input", EARLIER, "--data-dir", text(&folder)]).await);
    cluster.start().await;
    let rooms = cluster.nodes[0].rooms().await.expect("rooms");
    assert_eq!(rooms[0]["failure"]["reason"], "it was restored from a backup", "{rooms:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oldest_backup_format_can_be_restored() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1", "--room", "arena=relay,max_players=3"]);
    let folder = cluster.nodes[0].data_dir.clone();
    done(command(&cluster, &["restore", "--input", EARLIER, "--data-dir", text(&folder)]).await);
    cluster.start().await;
    // A node is ready before it has taken over the rooms.
    until("the takeover", async || {
        let rooms = cluster.nodes[0].rooms().await?;
        if rooms.iter().any(|room| room["state"] == "live") { Ok(()) } else { Err(format!("{rooms:?}")) }
    })
    .await;
    let (mut player, _) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("its third seat");
    assert_eq!(player.heard("$state").await.expect("the state")["number"], 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_recovers_from_one_surviving_node() {
    let (mut cluster, players) = played().await;
    let before = cluster.any().status().await.expect("a status");
    let folder = cluster.nodes[0].data_dir.clone();
    let busy = command(&cluster, &["recover", "--data-dir", text(&folder), "--yes"]).await;
    assert!(busy.code == Some(1) && busy.stderr.contains("used by another process"), "{}", busy.stderr);
    cluster.nodes[0].kill();
    // Make changes that the node later used for recovery never receives.
    cluster.leader().await;
    let lost = until("a room of the remaining majority", || Player::join(&cluster.nodes[1].gateway, "arena")).await;
    let lost_epoch = epochs(&cluster.nodes[1]).await.into_iter().max().expect("rooms");
    cluster.nodes[1..].iter_mut().for_each(lose);
    drop(lost);

    let asked = command(&cluster, &["recover", "--data-dir", text(&folder)]).await;
    assert!(asked.code == Some(2) && asked.stderr.contains("--yes"), "{}", asked.stderr);
    let told = done(command(&cluster, &["recover", "--data-dir", text(&folder), "--yes"]).await);
    assert!(told.contains("given up: s2 at") || told.contains("given up: s3 at"), "{told}");

    cluster.nodes[0].start();
    cluster.nodes[0].ready().await;
    cluster.start().await;
    every_player_finds_its_room(&cluster, &players).await;
    for node in &cluster.nodes {
        let epochs = epochs(node).await;
        assert!(epochs.len() == 3 && epochs.iter().all(|epoch| *epoch > lost_epoch + 1_000_000), "{epochs:?}");
    }
    let after = cluster.any().status().await.expect("a status");
    assert_ne!(after["cluster_id"], before["cluster_id"], "nodes of the former cluster must not come back into it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recover_names_the_rooms_of_a_lost_pack() {
    let (mut cluster, _players) = played().await;
    let folder = cluster.nodes[0].data_dir.clone();
    cluster.nodes[0].signal(nix::sys::signal::Signal::SIGTERM);
    cluster.nodes[0].exit().await;
    fs::remove_dir_all(folder.join("packs")).expect("removed");
    let told = done(command(&cluster, &["recover", "--data-dir", text(&folder), "--check"]).await);
    assert!(told.contains("damaged: "), "{told}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_backup_is_rejected_and_writes_nothing() {
    let cluster = Cluster::started(1, &[&ROOM[..], &["--bootstrap-expect", "1"]].concat()).await;
    let _seat = seated(&cluster.nodes[0], 1).await;
    let backup = cluster.folder.path().join("game.backup");
    done(command(&cluster, &["backup", "--output", text(&backup), "--ops", &cluster.nodes[0].ops]).await);
    let mut bytes = fs::read(&backup).expect("a file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&backup, &bytes).expect("written");
    let folder = cluster.folder.path().join("new");
    for action in [&["backup", "--check"][..], &["restore", "--data-dir", text(&folder), "--input"]] {
        let told = command(&cluster, &[action, &[text(&backup)]].concat()).await;
        assert!(told.code == Some(1) && told.stderr.contains("cannot be used"), "{}", told.stderr);
    }
    assert!(!folder.exists());
    let wrong = command(&cluster, &["backup", "--output", "/nosuch/folder/file", "--ops", &cluster.nodes[0].ops]).await;
    assert!(wrong.code == Some(1) && wrong.stderr.contains("--output"), "{}", wrong.stderr);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_commands_work_through_any_node() {
    let cluster = Cluster::started(3, &ROOM).await;
    let (_player, place) = seated(&cluster.nodes[0], 1).await;
    let (room, other) = (place.room_id.as_str(), cluster.nodes[1].ops.clone());
    let record = async || {
        let rooms = cluster.nodes[1].rooms().await.expect("rooms");
        rooms.into_iter().find(|found| found["roomId"] == room).unwrap_or(Value::Null)
    };
    let owner = record().await["serverId"].as_str().expect("an owner").to_owned();
    done(command(&cluster, &["lock", room, "--ops", &other]).await);
    assert_eq!(record().await["isLocked"], true);
    done(command(&cluster, &["unlock", room, "--ops", &other]).await);
    assert_eq!(record().await["isLocked"], false);
    let to = if owner == "s3" { "s2" } else { "s3" };
    done(command(&cluster, &["move", room, to, "--ops", &other]).await);
    assert_eq!(record().await["serverId"], to);

    let mut player = comes_back(&cluster.nodes[0].gateway, &place).await;
    let told = done(command(&cluster, &["kick", &place.player_id, "--reason", "rude", "--ops", &other]).await);
    assert!(told.contains(room), "{told}");
    assert_eq!(player.heard("$left").await.expect("a word")["reason"], json!("rude"));
    let nobody = command(&cluster, &["kick", "nobody", "--ops", &other]).await;
    assert!(nobody.code == Some(1) && nobody.stderr.contains("in no room"), "{}", nobody.stderr);

    let (_another, place) = seated(&cluster.nodes[0], 2).await;
    done(command(&cluster, &["dispose", &place.room_id, "--ops", &other]).await);
    let gone = command(&cluster, &["dispose", &place.room_id, "--ops", &other]).await;
    assert!(gone.code == Some(1) && gone.stderr.contains("there is no room"), "{}", gone.stderr);
    let log = cluster.nodes[1].log();
    assert!(log.contains("roomraft::audit") && log.contains(&format!("lock/{room}")), "each leaves a line: {log}");
}
