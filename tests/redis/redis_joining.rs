//! Tests joining, failover and draining with three servers on Redis. Mirrors the Raft backend's tests.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::Command,
};

use serde_json::{Value, json};
use test_support::{
    crowd::{crowd, rooms_of},
    player::{Place, Player},
    redis::{RedisCluster, RedisServer},
    snapshots::until_saved,
    wait::until,
};

use crate::nodes::{TOKEN, servers, started, write};

const PLAYERS: usize = 1_000;
const SEATS: usize = 4;
const ARENA: [&str; 4] = ["--room", "arena=relay,max_players=4,reconnect_grace_ms=30000", "--capacity", "200"];

/// Joins 1,000 players through three servers. Every room must be exactly full, with no seat assigned twice.
async fn a_thousand_players(urls: &[String]) {
    let cluster = started(3, urls, &ARENA).await;
    let mut joins = crowd(&cluster.gateways(), PLAYERS);
    let (mut players, mut places) = (Vec::new(), Vec::<Place>::new());
    while let Some(joined) = joins.join_next().await {
        let (_, outcome) = joined.expect("no panic");
        let (player, place) = outcome.expect("every join ends in a seat");
        players.push(player);
        places.push(place);
    }
    let ids: BTreeSet<&str> = places.iter().map(|place| place.player_id.as_str()).collect();
    assert_eq!(ids.len(), PLAYERS, "no player id twice");
    let rooms = rooms_of(&places);
    assert_eq!(rooms.len(), PLAYERS / SEATS);
    assert!(rooms.values().all(|seats| seats.len() == SEATS), "no room is overfull and none is left with a gap");
    let expected: BTreeMap<String, usize> = rooms.keys().map(|room| ((*room).to_owned(), SEATS)).collect();
    for node in &cluster.nodes {
        until("a registry that agrees with the players", || async {
            let found = node.rooms().await?.iter().map(seats).collect::<BTreeMap<_, _>>();
            if found == expected { Ok(()) } else { Err(format!("{} rooms registered", found.len())) }
        })
        .await;
    }
}

fn seats(room: &Value) -> (String, usize) {
    let count = room["playerCount"].as_u64().and_then(|count| usize::try_from(count).ok()).unwrap_or(0);
    (room["roomId"].as_str().unwrap_or_default().to_owned(), count)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn concurrent_joins_fill_every_room_without_overfilling() {
    let redis = RedisServer::start(&[]);
    a_thousand_players(&[redis.url()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn concurrent_joins_fill_rooms_on_redis_cluster() {
    let redis = RedisCluster::start();
    a_thousand_players(&redis.urls()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_of_a_killed_server_are_restored_from_snapshots() {
    let redis = RedisServer::start(&[]);
    let times = ["--server-ttl-ms", "1200", "--snapshot-interval-ms", "100"];
    let mut cluster = started(3, &[redis.url()], &[&ARENA[..], &times].concat()).await;
    let mut players = Vec::new();
    for number in 0..8 {
        // The rooms fill up one after the other.
        let (mut player, place) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("a seat");
        write(&mut player, "number", &json!(number)).await.expect("an acknowledged write");
        players.push((player, place));
    }
    let rooms: BTreeSet<String> = players.iter().map(|(_, place)| place.room_id.clone()).collect();
    for room in &rooms {
        let last = players.iter().rposition(|(_, place)| place.room_id == *room).expect("its last player");
        until_saved(&cluster, room, SEATS, |state| state["number"] == last).await;
    }
    cluster.nodes[0].kill();
    let dead = cluster.nodes[0].server_id.clone();
    until("every room on a server that lives", || async {
        let found = cluster.nodes[1].rooms().await?;
        let living = found.iter().filter(|room| room["state"] == "live" && room["serverId"] != dead.as_str());
        if living.count() == rooms.len() { Ok(()) } else { Err(json!(found).to_string()) }
    })
    .await;
    servers(&cluster.nodes[1], 2).await;
    for (_, place) in &players {
        let mut back = until("the seat in the room that moved", || async {
            let mut back = Player::connect(&cluster.nodes[1].gateway).await.map_err(|error| format!("{error:?}"))?;
            let token = json!({ "sessionToken": place.session_token });
            let answer = back.call("ReconnectRoom", token.clone()).await.map_err(|error| format!("{error:?}"))?;
            if let Some(owner) = answer["redirect"].as_str() {
                back = Player::connect(owner).await.map_err(|error| format!("{error:?}"))?;
                back.call("ReconnectRoom", token).await.map_err(|error| format!("{error:?}"))?;
            }
            Ok::<_, String>(back)
        })
        .await;
        let state = back.heard("$state").await.expect("the state");
        let last = players.iter().rposition(|(_, other)| other.room_id == place.room_id);
        assert_eq!(state["number"], json!(last), "what the snapshot had is there");
    }
    cluster.start().await;
    servers(&cluster.nodes[0], 3).await;
    assert!(cluster.nodes[0].rooms().await.expect("rooms").iter().all(|room| room["serverId"] != dead.as_str()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn drain_moves_every_room_with_its_state_and_players() {
    let redis = RedisServer::start(&[]);
    let alone = ["--room", "arena=relay,max_players=1,reconnect_grace_ms=30000"];
    let mut cluster = started(3, &[redis.url()], &alone).await;
    let mut players = Vec::new();
    for number in 0..9 {
        let (mut player, _) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("a room of its own");
        assert_eq!(player.redirects, 0, "new rooms are placed here");
        write(&mut player, "number", &json!(number)).await.expect("an acknowledged write");
        players.push(player);
    }
    assert!(drain(&cluster.nodes[0].ops, "another token").expect_err("refused").contains("token"));
    let summary = drain(&cluster.nodes[0].ops, TOKEN).expect("drained");
    let rooms = summary["rooms"].as_array().expect("a line for each room");
    assert_eq!(rooms.len(), 9, "{summary}");
    assert!(rooms.iter().all(|room| room["fate"] == "moved"), "{summary}");
    for (number, mut player) in players.into_iter().enumerate() {
        let word = player.message("$redirect").await.expect("word of where the room went");
        let mut there = Player::connect(word["address"].as_str().expect("an address")).await.expect("the new server");
        let token = json!({ "sessionToken": word["sessionToken"] });
        there.call("ReconnectRoom", token).await.expect("the seat went with the room");
        assert_eq!(there.heard("$state").await.expect("the state")["number"], number);
    }
    cluster.nodes[0].signal(nix::sys::signal::Signal::SIGTERM);
    assert_eq!(cluster.nodes[0].exit().await.code(), Some(0), "{}", cluster.nodes[0].log());
    servers(&cluster.nodes[1], 2).await;
}

/// Runs `roomraft drain` with an ops token, as operators do on backends other than Raft.
fn drain(ops: &str, token: &str) -> Result<Value, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roomraft"));
    let output = command.args(["drain", "--json", "--ops", ops]).env("ROOMRAFT_OPS_TOKEN", token).output().unwrap();
    if output.status.success() {
        serde_json::from_slice(&output.stdout).map_err(|error| error.to_string())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}
