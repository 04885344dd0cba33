//! Runs the example on three servers. `MATCHES=1000` gives the full run.
#![expect(clippy::expect_used, reason = "a test fails by a panic")]

mod recipes;

use std::{
    cell::Cell,
    fs::{File, read_to_string},
    path::Path,
};

use futures_util::{StreamExt, stream};
use roomraft::serde_json::{self, Value, json};
use rusqlite::Connection;
use test_support::{
    player::Player,
    ports::free_port,
    process::Cluster,
    redis::RedisServer,
    wait::until,
    web_backend::{BACKEND_KEY, persist, post},
};
use tokio::{net::TcpStream, process::Command, sync::Semaphore};

const SECRET: &str = "whsec_AAAABBBBCCCCDDDDEEEEFFFFGGGGHHHHIIIIJJJJKKA=";
const OTHER_SECRET: &str = "whsec_aaaabbbbccccddddeeeeffffgggghhhh";

async fn start(arguments: &[&str]) -> (Cluster, Connection, Vec<String>) {
    let mut cluster = Cluster::new(3, arguments);
    let file = cluster.folder.path().join("game.sqlite");
    for node in std::mem::take(&mut cluster.nodes) {
        let mut node = node.with_game(Path::new(env!("CARGO_BIN_EXE_database")));
        node.set_variable("DATABASE", &file.to_string_lossy());
        node.set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
        node.set_variable("ROOMRAFT_WEBHOOK_SECRET", &format!("{OTHER_SECRET} {SECRET}"));
        cluster.nodes.push(node);
    }
    cluster.start().await;
    let servers = cluster.nodes.iter().map(|node| node.ops.clone()).collect();
    (cluster, Connection::open(file).expect("the database"), servers)
}

#[tokio::test]
async fn each_match_has_one_row_on_raft() {
    matches_end_during_faults(&[]).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn each_match_has_one_row_on_redis() {
    let redis = RedisServer::start(&[]);
    matches_end_during_faults(&["--redis-url", &redis.url(), "--server-ttl-ms", "2000"]).await;
}

/// Kills a server in each round of matches. The database is away in all rounds but the last.
async fn matches_end_during_faults(arguments: &[&str]) {
    let matches: u32 = std::env::var("MATCHES").map_or(30, |count| count.parse().expect("a number"));
    let (mut cluster, database, servers) = start(arguments).await;
    let rounds = (matches / 100).max(2);
    let allowed = Semaphore::new(0);
    let ended = Cell::new(0);
    database.execute_batch("BEGIN EXCLUSIVE").expect("the lock");
    let play = stream::iter(0..matches).for_each_concurrent(12, async |number| {
        allowed.acquire().await.expect("it is open").forget();
        play_match(&servers, number).await;
        ended.set(ended.get() + 1);
    });
    let faults = async {
        for round in 0..rounds {
            if round + 1 == rounds {
                database.execute_batch("COMMIT").expect("the lock's end");
            }
            allowed.add_permits(matches.div_ceil(rounds) as usize);
            until("a match's end", async || (ended.get() > round * matches / rounds).then_some(()).ok_or(ended.get()))
                .await;
            cluster.nodes[round as usize % 3].kill();
            cluster.start().await;
        }
    };
    tokio::join!(play, faults);
    backlog_empties(&cluster).await;
    let select = "SELECT count(*), count(DISTINCT room), count(DISTINCT prize), sum(prize % 10 = 1) FROM results";
    let count = || database.query_row(select, [], |row| <(u32, u32, u32, u32)>::try_from(row));
    until("one row for each match", async || match count() {
        Ok(counts) if counts == (matches, matches, matches, matches) => Ok(()),
        counts => Err(counts),
    })
    .await;
    assert_eq!(cluster.any().rooms().await.expect("rooms"), [] as [Value; 0]);
    println!("{matches} matches, {rounds} kills: {:?} rows, rooms, prizes and raises", count());
}

async fn play_match(servers: &[String], number: u32) {
    let new = json!({ "roomType": "match", "private": true, "options": { "prize": 10 * number } });
    let room = persist(servers, "create", &format!("create-{number}"), &new).await;
    let raise = json!({ "roomId": room["roomId"], "type": "raise", "data": 1 });
    persist(servers, "request", &format!("raise-{number}"), &raise).await;
    persist(servers, "end", &format!("end-{number}"), &room).await;
}

/// The pauses of a service grow to a minute, so this waits for as long as the backlog changes.
async fn backlog_empties(cluster: &Cluster) {
    let mut last = Value::Null;
    while last != json!({ "services": {} }) {
        let changed =
            async || cluster.any().http("/services").await.ok().filter(|now| *now != last).ok_or(last.clone());
        last = until("progress", changed).await;
    }
}

#[tokio::test]
#[ignore = "needs Node, with the package standardwebhooks in NODE_PATH"]
async fn backend_verifies_events_with_standardwebhooks() {
    let port = free_port();
    let url = |path| format!("http://127.0.0.1:{port}/{path}");
    let (cluster, _, servers) = start(&["--webhook", &url("webhook")]).await;
    let printed = cluster.folder.path().join("events");
    let mut node = Command::new("node");
    node.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/backend.js")).stdout(File::create(&printed).unwrap());
    node.env("ROOMRAFT_BACKEND_KEY", BACKEND_KEY).env("ROOMRAFT_WEBHOOK_SECRET", SECRET);
    let _backend =
        node.env("SERVERS", servers.join(",")).env("PORT", port.to_string()).kill_on_drop(true).spawn().unwrap();
    until("the backend", async || TcpStream::connect(("127.0.0.1", port)).await).await;
    assert_eq!(post(&url("webhook"), "", None, &json!({ "type": "unsigned" })).await.0, 400);

    for round in 0..2 {
        let (_, seats) = post(&url("matches"), "", None, &json!({ "id": round, "players": ["äda", "bob"] })).await;
        let mut ada = Player::connect(&cluster.nodes[round].gateway).await.unwrap();
        ada.call("ReconnectRoom", json!({ "sessionToken": seats["players"]["äda"] })).await.unwrap();
        assert_eq!(ada.heard("gold").await.unwrap(), 10 * round);
        ada.say("grab", Value::Null).await.unwrap();
        ada.call("LeaveRoom", json!({})).await.unwrap();
        let both = async || {
            Some(read_to_string(&printed).unwrap()).filter(|text| text.lines().count() >= 2 * round + 2).ok_or(())
        };
        until("both events", both).await;
        backlog_empties(&cluster).await;
        let text = read_to_string(&printed).unwrap();
        let mut events: Vec<Value> =
            text.lines().skip(2 * round).map(|line| serde_json::from_str(line).unwrap()).collect();
        events.sort_by_key(|event| event["type"].to_string());
        let [won, ended] = &events[..] else { panic!("{text}") };
        assert_eq!((&won["roomId"], &won["data"]), (&seats["roomId"], &json!({ "prize": 10, "winner": "äda" })));
        assert_eq!(ended["data"]["reason"], "won");
    }
}
