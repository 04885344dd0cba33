//! Plays on the programs of a release, and keeps their data. The script `record` sets the variables.
//!
//! The data must open on any date. Raft's time stands still while no node runs. Redis has the real time, so its node is
//! killed while all players are connected: then no grace period or expiry has begun.

use std::{env, fs, path::PathBuf, process::Command};

use serde_json::{Value, json};
use test_support::{
    player::Player,
    process::Cluster,
    redis::RedisServer,
    snapshots::until_saved,
    wait::{until, until_promptly},
};

use super::{ARENA, Arena, Contents, QUIZ, Quiz, Store, ask, join, stop, until_diary_sleeps, visit_diary};

const TOKEN: &str = "a token of these tests alone";
pub(super) const SAVING: [&str; 6] =
    ["--snapshot-interval-ms", "100", "--snapshot-log-bytes", "65536", "--log-entries-kept", "0"];
const DELETE_EXPIRING_KEYS: &str = "for _, key in ipairs(redis.call('KEYS', '*')) do
  if redis.call('PTTL', key) >= 0 then redis.call('DEL', key) end
end";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "records the data of a release, and needs redis-server"]
async fn record() {
    let Some(into) = env::var_os("RECORD_INTO").map(PathBuf::from) else { return };
    let [stopped, killed, backup, on_redis] = ["stopped", "killed", "backup", "redis"].map(|name| into.join(name));
    for folder in [&stopped, &killed, &backup, &on_redis] {
        fs::create_dir(folder).expect("a folder");
    }

    let (mut cluster, _players) = play(&Store::raft(&stopped)).await;
    let mut command = Command::new(binary());
    command.args(["backup", "--ops", &cluster.any().ops, "--output", "game.backup"]).current_dir(&backup);
    command.env("ROOMRAFT_OPS_TOKEN", TOKEN);
    assert!(command.status().expect("the binary starts").success());
    fs::copy(stopped.join("contents.json"), backup.join("contents.json")).expect("a copy");
    stop(&mut cluster.nodes[0]).await;

    let (mut cluster, _players) = play(&Store::raft(&killed)).await;
    cluster.nodes[0].kill();

    // As plain commands, because an older Redis cannot read the dump of a newer one.
    let redis = RedisServer::start(&["--aof-use-rdb-preamble", "no"]);
    let (mut cluster, _players) = play(&Store::redis(&on_redis, &redis)).await;
    cluster.nodes[0].kill();
    assert_eq!(redis.cli(&["eval", DELETE_EXPIRING_KEYS, "0"]).trim(), "");
    redis.cli(&["bgrewriteaof"]);
    redis.wait_for(&["info", "persistence"], "aof_rewrite_in_progress:0");
    fs::copy(redis.folder().join("appendonlydir/appendonly.aof.1.base.aof"), on_redis.join("redis.aof"))
        .expect("a copy");
}

fn binary() -> PathBuf {
    env::var_os("RECORD_BINARY").expect("RECORD_BINARY is set").into()
}

/// Fills a store, and writes `contents.json` beside it. Returns the running node and its players.
async fn play(store: &Store) -> (Cluster, Vec<Player>) {
    let diary = leave_diary_asleep(store).await;
    let has_scripts = env::var_os("RECORD_SCRIPT").is_some();
    let mut cluster = store.cluster(&[&ARENA[..], if has_scripts { &QUIZ } else { &[] }, &SAVING].concat());
    let mut players = Vec::new();
    cluster.nodes[0].program = Some(binary());
    cluster.nodes[0].set_variable("ROOMRAFT_OPS_TOKEN", TOKEN);
    cluster.start().await;
    let public = open_arena(&cluster, &mut players, 1, false).await;
    let private = open_arena(&cluster, &mut players, 2, true).await;
    let quiz = if has_scripts { Some(open_quiz(&cluster, &mut players).await) } else { None };
    if store.redis_url.is_none() {
        cause_raft_snapshot(&cluster).await;
    }
    let before = raft_snapshots(&cluster);
    let late = open_arena(&cluster, &mut players, 3, false).await;
    assert_eq!(raft_snapshots(&cluster), before, "the last room must be in the log after the snapshot");
    let contents = Contents { arenas: vec![public, private, late], quiz, diary };
    fs::write(store.data_dir.with_file_name("contents.json"), json!(contents).to_string()).expect("a file");
    (cluster, players)
}

async fn leave_diary_asleep(store: &Store) -> Option<String> {
    let (game, mut cluster) = (env::var_os("RECORD_GAME")?, store.cluster(&[]));
    let mut node = cluster.nodes.remove(0).with_game(game.as_ref());
    node.start();
    node.ready().await;
    let (id, _) = visit_diary(&node).await;
    until_diary_sleeps(&node).await;
    stop(&mut node).await;
    Some(id)
}

/// Seats two players in a new room, and waits until its state is saved.
async fn open_arena(cluster: &Cluster, players: &mut Vec<Player>, table: u32, private: bool) -> Arena {
    let metadata = json!({ "table": table, "map": "desert" });
    let state = json!({ "board": { "round": table, "pieces": ["K\u{f6}nig", -1.5, true] } });
    let input = json!({ "roomType": "arena", "metadata": metadata, "private": private });
    let (mut host, first) = join(cluster.any(), input).await;
    let id = first.room_id.clone();
    let (guest, second) = join(cluster.any(), json!({ "roomId": id })).await;
    set_board(&mut host, &state["board"]).await;
    until_saved(cluster, &id, 2, |saved| *saved == state).await;
    players.extend([host, guest]);
    let seats = [first, second].map(|place| (place.player_id, place.session_token)).into();
    Arena { id, private, metadata, state, seats }
}

/// Seats two players in a room of the script, and lets it set its timers and save.
async fn open_quiz(cluster: &Cluster, players: &mut Vec<Player>) -> Quiz {
    let (mut host, first) =
        join(cluster.any(), json!({ "roomType": "quiz", "playerData": { "name": "Zo\u{eb}" } })).await;
    let (guest, second) = join(cluster.any(), json!({ "roomId": first.room_id, "playerData": { "level": 3 } })).await;
    ask(&mut host, 1, "begin").await;
    let description = ask(&mut host, 2, "describe").await;
    assert!(
        description.as_str().is_some_and(|text| text.ends_with(r#""hasSeason":true,"hasRound":true}"#)),
        "{description}"
    );
    players.extend([host, guest]);
    let id = first.room_id.clone();
    Quiz { id, description, seats: [first, second].map(|place| (place.player_id, place.session_token)).into() }
}

/// Fills the log from another room. That room ends after the snapshot, and must not return.
pub(super) async fn cause_raft_snapshot(cluster: &Cluster) {
    let (mut player, place) = join(cluster.any(), json!({ "roomType": "arena", "private": true })).await;
    let (before, mut filling) = (raft_snapshots(cluster), "x".repeat(2000));
    until_promptly("a Raft snapshot", async || {
        filling.push('x');
        set_board(&mut player, &json!(filling)).await;
        if raft_snapshots(cluster) > before { Ok(()) } else { Err("none yet") }
    })
    .await;
    player.call("LeaveRoom", json!({})).await.expect("it leaves");
    until("the room's end", async || {
        let rooms = cluster.any().rooms().await?;
        rooms.iter().find(|room| room["roomId"] == place.room_id).map_or(Ok(()), |room| Err(room.to_string()))
    })
    .await;
}

fn raft_snapshots(cluster: &Cluster) -> usize {
    cluster.any().log().matches("made a Raft snapshot").count()
}

async fn set_board(player: &mut Player, board: &Value) {
    player.say("$set", json!({ "key": "board", "value": board })).await.expect("a connection");
    while player.heard("$state").await.expect("an acknowledged write")["board"] != *board {}
}
