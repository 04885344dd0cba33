//! Operators see each room that expires.

use std::{ffi::OsString, time::Duration};

use nix::sys::signal::Signal;
use roomraft::{internals::game_from, prelude::*};
use test_support::{
    player::Player as Client,
    process::{ARGUMENTS, Cluster, Node},
    redis::RedisServer,
    wait::until,
};

#[derive(Default, Serialize, Deserialize)]
struct Board<const SLEEPS: bool> {
    moves: u32,
}

impl<const SLEEPS: bool> Room for Board<SLEEPS> {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().max_players(1);
    const SAVING: SaveConfig = if SLEEPS {
        SaveConfig::new().sleep_after(Duration::ZERO).expire_after(Duration::from_millis(1))
    } else {
        SaveConfig::new()
    };
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    let words: Vec<OsString> = ["game"].into_iter().chain(arguments.lines()).map(Into::into).collect();
    let game = game_from(&words).room::<Board<true>>("chess").room::<Board<false>>("blitz");
    game.run().expect("the game serves");
}

async fn until_reported(node: &Node, room_id: &str) {
    until("the event and the log line", async || {
        let events = node.http("/events").await?.to_string();
        let is_logged = node.log().lines().any(|line| line.contains("has expired") && line.contains(room_id));
        let is_listed = events.split('}').any(|entry| entry.contains("room:expired") && entry.contains(room_id));
        if is_logged && is_listed { Ok(()) } else { Err(format!("{events}\n{}", node.log_tail())) }
    })
    .await;
}

async fn assert_sleeping_rooms_are_reported(node: &Node) {
    let (first, second) = (Client::join(&node.gateway, "chess").await, Client::join(&node.gateway, "chess").await);
    let mut seats = [first, second].map(|seat| seat.expect("a seat"));
    for (client, _) in &mut seats {
        client.call("LeaveRoom", json!({})).await.expect("it leaves");
    }
    for (_, place) in &seats {
        until_reported(node, &place.room_id).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_expired_room_is_named_on_raft() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1"]);
    cluster.nodes[0].serve_by("expiry::serve");
    cluster.start().await;
    Box::pin(assert_sleeping_rooms_are_reported(&cluster.nodes[0])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn downtime_on_redis_expires_and_names_only_rooms_that_never_sleep() {
    let (redis, folder) = (RedisServer::start(&[]), tempfile::tempdir().expect("a folder"));
    let mut node = Node::new(folder.path(), "r1").with(&["--redis-url", &redis.url()]);
    node.serve_by("expiry::serve");
    node.start();
    node.ready().await;
    Box::pin(assert_sleeping_rooms_are_reported(&node)).await;
    let (_first, chess) = Client::join(&node.gateway, "chess").await.expect("a seat");
    let (_second, blitz) = Client::join(&node.gateway, "blitz").await.expect("a seat");
    node.signal(Signal::SIGTERM);
    node.exit().await;
    // Let the snapshot TTL pass.
    for (due, place) in [("dist:{chess#0}:due", &chess), ("dist:{blitz#0}:due", &blitz)] {
        redis.cli(&["zadd", due, "xx", "1", &format!("r{}", place.room_id)]);
    }
    node.start();
    node.ready().await;
    until_reported(&node, &blitz.room_id).await;
    assert!(node.rooms().await.expect("a list").iter().any(|room| room["roomId"] == chess.room_id));
}
