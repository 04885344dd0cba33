//! The data directories, backups and Redis data of every release open whole. These tests need no older binary.
//!
//! `tests/cluster/earlier_data/record COMMIT` writes a release's archive. It has a folder for each test, with the
//! release's data and with `contents.json`, which says what its players saw.

mod game;
mod recording;

use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use nix::sys::signal::Signal;
use roomraft::internals::game_from;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::{
    command::run_in,
    player::{Place, Player},
    process::{ARGUMENTS, Cluster, Node},
    redis::RedisServer,
    wait::until,
};

use self::recording::{SAVING, cause_raft_snapshot};
use crate::{disk_space::size, relay::comes_back};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/earlier_data");
const ARENA: [&str; 2] = ["--room", "arena=relay,max_players=4,reconnect_grace_ms=600000"];
const QUIZ: [&str; 2] = ["--room", concat!("quiz=", env!("CARGO_MANIFEST_DIR"), "/tests/cluster/earlier_data/quiz.js")];
const DIARY_KEY: &str = "F\u{fc}chse";

#[test]
fn last_release_is_recorded() {
    let (_, rest) = include_str!("../../last_release").split_once("\nrelease=").expect("its commit");
    let release = &rest[..7];
    assert!(archives().iter().any(|it| it.ends_with(format!("{release}.tar.gz"))), "run {FOLDER}/record {release}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directories_of_stopped_nodes_open_whole() {
    for (folder, contents) in recordings("stopped") {
        assert_whole(&Store::raft(folder.path()), &contents).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directories_of_killed_nodes_open_whole() {
    for (folder, contents) in recordings("killed") {
        assert_whole(&Store::raft(folder.path()), &contents).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directories_without_packs_are_migrated() {
    let snapshot_bytes = |folder: &TempDir| size(&folder.path().join("data/snapshots"));
    let unmigrated: Vec<_> = recordings("stopped").filter(|(folder, _)| snapshot_bytes(folder) > 0).collect();
    assert!(!unmigrated.is_empty());
    for (folder, contents) in unmigrated {
        let store = Store::raft(folder.path());
        let mut cluster = store.cluster(&[&ARENA[..], &SAVING].concat());
        cluster.start().await;
        until("the end of the old Raft snapshot", async || {
            cause_raft_snapshot(&cluster).await;
            match snapshot_bytes(&folder) {
                0 => Ok(()),
                bytes => Err(bytes),
            }
        })
        .await;
        cluster.nodes[0].kill();
        assert_whole(&store, &contents).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_are_restored_whole() {
    for (folder, contents) in recordings("backup") {
        let restore = run_in(folder.path(), &["restore", "--input", "game.backup", "--data-dir", "data"]);
        assert_eq!(restore.code, Some(0), "{}", restore.stderr);
        assert_whole(&Store::raft(folder.path()), &contents).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn redis_data_opens_whole() {
    for (folder, contents) in recordings("redis") {
        let redis = RedisServer::start_with(|directory, _| {
            fs::copy(folder.path().join("redis.aof"), directory.join("appendonly.aof")).expect("a copy");
            ["--appendonly", "yes"].map(String::from).into()
        });
        assert_whole(&Store::redis(folder.path(), &redis), &contents).await;
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    let words: Vec<OsString> = ["game"].into_iter().chain(arguments.lines()).map(Into::into).collect();
    game_from(&words).named::<game::Diary>("diary").run().expect("the game serves");
}

async fn assert_whole(store: &Store, contents: &Contents) {
    let mut cluster = store.cluster(&[ARENA, QUIZ].concat());
    cluster.start().await;
    for arena in &contents.arenas {
        assert_arena(cluster.any(), arena).await;
    }
    if let Some(quiz) = &contents.quiz {
        assert_quiz(cluster.any(), quiz).await;
    }
    let rooms = cluster.any().rooms().await.expect("a list");
    let recorded = contents.arenas.len() + usize::from(contents.quiz.is_some());
    assert_eq!(rooms.iter().filter(|room| room["key"] != DIARY_KEY).count(), recorded, "{rooms:?}");

    let Some(diary) = &contents.diary else { return };
    stop(&mut cluster.nodes[0]).await;
    let mut cluster = store.cluster(&[]);
    cluster.nodes[0].serve_by("earlier_data::serve");
    cluster.start().await;
    until_diary_sleeps(cluster.any()).await;
    assert_eq!(visit_diary(cluster.any()).await, (diary.clone(), json!(2)));
}

async fn assert_arena(node: &Node, arena: &Arena) {
    let mut players = Vec::new();
    for (player_id, session_token) in arena.seats.iter().cloned() {
        let place = Place { room_id: arena.id.clone(), player_id, session_token };
        let mut player = comes_back(&node.gateway, &place).await;
        assert_eq!(player.heard("$state").await.expect("the state"), arena.state);
        players.push(player);
    }
    let info = players[0].call("GetRoomInfo", json!({ "roomId": arena.id })).await.expect("the room");
    assert_eq!((&info["metadata"], &info["playerCount"]), (&arena.metadata, &json!(arena.seats.len())));
    let query = json!({ "roomType": "arena", "metadata": arena.metadata });
    let list = players[0].call("ListRooms", query.clone()).await.expect("a list");
    assert_eq!(list["rooms"][0]["roomId"] == arena.id, !arena.private, "{list}");
    if !arena.private {
        assert_eq!(join(node, query).await.1.room_id, arena.id);
    }
}

async fn assert_quiz(node: &Node, quiz: &Quiz) {
    for (player_id, session_token) in quiz.seats.iter().cloned() {
        let place = Place { room_id: quiz.id.clone(), player_id, session_token };
        let mut player = comes_back(&node.gateway, &place).await;
        assert_eq!(ask(&mut player, 10, "describe").await, quiz.description);
    }
}

/// Sends a request with this id, and returns its answer.
async fn ask(player: &mut Player, id: u64, input: &str) -> Value {
    player.say("$request", json!({ "id": id, "oldest": id, "type": input })).await.expect("a connection");
    player.heard("$response").await.expect("an answer")["data"].take()
}

/// A room of `quiz.js`.
#[derive(Serialize, Deserialize)]
struct Quiz {
    id: String,
    /// Its answer to `describe`.
    description: Value,
    seats: Vec<(String, String)>,
}

#[derive(Serialize, Deserialize)]
struct Contents {
    arenas: Vec<Arena>,
    /// `None` if the release has no scripts.
    quiz: Option<Quiz>,
    /// The id of a named room that sleeps after one visit, if the release has such rooms.
    diary: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Arena {
    id: String,
    private: bool,
    metadata: Value,
    state: Value,
    /// Player ids with their session tokens.
    seats: Vec<(String, String)>,
}

struct Store {
    /// On Redis it holds the node's identity, which spares the wait for the recorded lease.
    data_dir: PathBuf,
    redis_url: Option<String>,
}

impl Store {
    fn raft(folder: &Path) -> Self {
        Self { data_dir: folder.join("data"), redis_url: None }
    }

    fn redis(folder: &Path, redis: &RedisServer) -> Self {
        Self { data_dir: folder.join("data"), redis_url: Some(redis.url()) }
    }

    /// Configures one node on this store.
    fn cluster(&self, arguments: &[&str]) -> Cluster {
        let backend: &[&str] = match &self.redis_url {
            Some(url) => &["--adapter", "redis", "--redis-url", url],
            None => &["--bootstrap-expect", "1"],
        };
        let mut cluster = Cluster::new(1, &[backend, arguments, &["--drain-wait-ms", "0"]].concat());
        cluster.nodes[0].data_dir.clone_from(&self.data_dir);
        cluster
    }
}

fn archives() -> BTreeSet<PathBuf> {
    let files = fs::read_dir(FOLDER).expect("a folder").map(|entry| entry.expect("an entry").path());
    files.filter(|file| file.extension().is_some_and(|extension| extension == "gz")).collect()
}

/// Unpacks one folder of each release's archive in turn.
fn recordings(name: &str) -> impl Iterator<Item = (TempDir, Contents)> {
    archives().into_iter().map(move |archive| {
        eprintln!("the data in {}", archive.display());
        let (folder, mut tar) = (tempfile::tempdir().expect("a throwaway folder"), Command::new("tar"));
        tar.arg("-xmzf").arg(archive).args(["--strip-components=1", name]).current_dir(&folder);
        assert!(tar.status().expect("tar starts").success());
        let contents = fs::read(folder.path().join("contents.json")).expect("a file");
        (folder, serde_json::from_slice(&contents).expect("the contents"))
    })
}

async fn join(node: &Node, input: Value) -> (Player, Place) {
    let player = Player::connect(&node.gateway).await.expect("a connection");
    Box::pin(player.join_with(input)).await.expect("a seat")
}

/// Returns the diary's id and its number of visits.
async fn visit_diary(node: &Node) -> (String, Value) {
    let (mut player, place) = join(node, json!({ "roomType": "diary", "roomKey": DIARY_KEY })).await;
    let visits = player.heard("visits").await.expect("a greeting");
    player.call("LeaveRoom", json!({})).await.expect("it leaves");
    (place.room_id, visits)
}

async fn until_diary_sleeps(node: &Node) {
    until("the diary's sleep", async || {
        let list = node.http("/rooms?asleep=true").await?;
        if list["rooms"][0]["key"] == DIARY_KEY { Ok(()) } else { Err(list.to_string()) }
    })
    .await;
}

async fn stop(node: &mut Node) {
    node.signal(Signal::SIGTERM);
    assert!(node.exit().await.success());
}
