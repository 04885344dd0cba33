//! Node behaviour when Redis is wiped, killed, paused or full, or rejects the password.

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    player::{Place, Player},
    process::{Cluster, Node},
    redis::RedisServer,
    snapshots::until_saved,
    wait::until,
};

use crate::{
    handles::until_probed,
    nodes::{nodes, servers, started, until_problem, write},
    redis_update::order,
};

/// Node arguments that set a short lease and a short snapshot interval.
const TIMES: [&str; 6] = [
    "--server-ttl-ms",
    "1500",
    "--snapshot-interval-ms",
    "100",
    "--room",
    "arena=relay,max_players=4,reconnect_grace_ms=60000",
];
const WITH_DEFAULT_LEASE: &[&str] = TIMES.split_at(2).1;
const LEASE_OF_2_S: &[&str] = &["--server-ttl-ms", "2000"];

/// Waits until every server is ready, lists all the others and accepts joins.
async fn until_healthy(cluster: &Cluster) {
    for node in &cluster.nodes {
        node.ready().await;
        servers(node, cluster.nodes.len()).await;
        until("a join", || async { joins(node).await }).await;
        assert!(!node.log().contains("panicked"), "{}", node.log());
    }
}

async fn joins(node: &Node) -> Result<(), String> {
    let (mut player, _) = Player::join(&node.gateway, "arena").await.map_err(|error| format!("{error:?}"))?;
    write(&mut player, "here", &json!(true)).await.map_err(|error| format!("{error:?}"))
}

/// Waits until the node's `/readyz` fails.
async fn not_ready(node: &Node) {
    until("a node that is not ready", || async {
        match node.http("/readyz").await {
            Ok(_) => Err("it is"),
            Err(_) => Ok(()),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_and_seats_survive_a_flush() {
    Box::pin(assert_survives_a_flush(WITH_DEFAULT_LEASE)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_and_seats_survive_a_flush_with_a_lease_of_2_s() {
    Box::pin(assert_survives_a_flush(&[WITH_DEFAULT_LEASE, LEASE_OF_2_S].concat())).await;
}

async fn assert_survives_a_flush(flags: &[&str]) {
    let redis = RedisServer::start(&[]);
    let cluster = started(3, &[redis.url()], flags).await;
    let (_player, place) = saved_room(&cluster, &redis).await;
    redis.cli(&["flushall"]);
    until_saved(&cluster, &place.room_id, 1, |state| state["before"] == 1).await;
    assert_survived(&cluster, &place, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn flush_during_a_stall_of_2_s_leaves_a_file_that_the_printed_command_imports() {
    let redis = RedisServer::start(&[]);
    let cluster = started(1, &[redis.url()], &[WITH_DEFAULT_LEASE, LEASE_OF_2_S].concat()).await;
    let (node, (_player, place)) = (cluster.any(), saved_room(&cluster, &redis).await);
    node.signal(Signal::SIGSTOP);
    redis.cli(&["flushall"]);
    tokio::time::sleep(Duration::from_secs(2)).await;
    node.signal(Signal::SIGCONT);

    until_problem(node, "lost_rooms", |problem| problem["count"] == 1).await;
    node.ready().await;
    assert!(node.rooms().await.unwrap().is_empty());
    let status = order(node, &["status"]);
    let between = |start, end| status.split_once(start).unwrap().1.split_once(end).unwrap().0;
    let file = std::fs::read_dir(between("of them in ", ": ")).unwrap().next().unwrap().unwrap().path();
    let words = between("run `roomraft ", "`").split(' ');
    order(node, &words.map(|word| if word == "FILE" { file.to_str().unwrap() } else { word }).collect::<Vec<_>>());
    assert!(order(node, &["export", "--saved", &place.room_id]).contains(r#""before": 1"#));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_survive_an_older_dump_after_4_s_with_the_default_lease() {
    let mut redis = RedisServer::start(&[]);
    let cluster = started(3, &[redis.url()], &[WITH_DEFAULT_LEASE, &["--fast-failover"]].concat()).await;
    redis.cli(&["save"]);
    let (_player, place) = saved_room(&cluster, &redis).await;
    redis.kill();
    tokio::time::sleep(Duration::from_secs(4)).await;
    redis.restart();
    until_saved(&cluster, &place.room_id, 1, |state| state["before"] == 1).await;
    assert_survived(&cluster, &place, true).await;
}

async fn saved_room(cluster: &Cluster, redis: &RedisServer) -> (Player, Place) {
    let (mut player, place) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("a seat");
    write(&mut player, "before", &json!(1)).await.expect("an acknowledged write");
    until_saved(cluster, &place.room_id, 1, |state| state["before"] == 1).await;
    until_probed(redis).await;
    (player, place)
}

/// Kills Redis, and restarts it when every lease has expired.
async fn long_outage(cluster: &Cluster, redis: &mut RedisServer) {
    redis.kill();
    for node in &cluster.nodes {
        not_ready(node).await;
        until("an answer that says so", || async {
            let refused = Player::join(&node.gateway, "arena").await.err();
            match refused {
                Some(error) if error.code() == "UNAVAILABLE" => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    }
    redis.restart();
}

/// Asserts that the player gets its seat and state back, and that a loss of data is reported.
async fn assert_survived(cluster: &Cluster, place: &Place, is_loss: bool) {
    until_healthy(cluster).await;
    let found = until("its seat", || async {
        let mut back = Player::connect(&cluster.nodes[1].gateway).await.map_err(|error| format!("{error:?}"))?;
        let token = json!({ "sessionToken": place.session_token });
        let answer = back.call("ReconnectRoom", token.clone()).await.map_err(|error| format!("{error:?}"))?;
        if let Some(owner) = answer["redirect"].as_str() {
            back = Player::connect(owner).await.map_err(|error| format!("{error:?}"))?;
            back.call("ReconnectRoom", token).await.map_err(|error| format!("{error:?}"))?;
        }
        back.heard("$state").await.map_err(|error| format!("{error:?}"))
    })
    .await;
    assert_eq!(found["before"], 1);
    until("a report only of a loss", async || {
        let (status, log) = (cluster.nodes[0].status().await?, cluster.nodes[0].log());
        let is_logged = log.lines().any(|line| line.contains("ERROR") && line.contains("Redis has lost data"));
        let is_listed = status["problems"].to_string().contains("lost_data");
        if [is_logged, is_listed] == [is_loss; 2] { Ok(()) } else { Err(format!("{status} {log}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_survive_restart_of_empty_redis_within_the_lease() {
    let mut redis = RedisServer::start(&[]);
    let cluster = started(3, &[redis.url()], WITH_DEFAULT_LEASE).await;
    let (_player, place) = saved_room(&cluster, &redis).await;
    redis.kill();
    redis.restart();
    assert_survived(&cluster, &place, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_become_files_if_redis_returns_empty_after_the_lease() {
    let mut redis = RedisServer::start(&[]);
    let cluster = started(3, &[redis.url()], &TIMES).await;
    let (_player, place) = saved_room(&cluster, &redis).await;
    long_outage(&cluster, &mut redis).await;
    let names_file = |line: &str| line.contains(&place.room_id) && line.contains("lost-rooms");
    until("the file in a log", async || {
        let logs: String = cluster.nodes.iter().map(Node::log).collect();
        if logs.lines().any(names_file) { Ok(()) } else { Err(logs) }
    })
    .await;
    until_healthy(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_survive_restart_of_persistent_redis() {
    let mut redis = RedisServer::start(&["--appendonly", "yes", "--appendfsync", "always"]);
    let cluster = started(3, &[redis.url()], &TIMES).await;
    let (_player, place) = saved_room(&cluster, &redis).await;
    long_outage(&cluster, &mut redis).await;
    assert_survived(&cluster, &place, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_survive_redis_pause_longer_than_lease() {
    let redis = RedisServer::start(&[]);
    let quick = [&TIMES[..], &["--redis-call-max-ms", "1000"]].concat();
    let cluster = started(3, &[redis.url()], &quick).await;
    let (mut player, place) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("a seat");
    write(&mut player, "before", &json!(1)).await.expect("an acknowledged write");
    let epoch = async || {
        let rooms = cluster.nodes[1].rooms().await.expect("rooms");
        rooms.iter().find(|room| room["roomId"] == place.room_id.as_str()).expect("its room")["epoch"].clone()
    };
    let before = epoch().await;
    redis.signal(Signal::SIGSTOP);
    for node in &cluster.nodes {
        not_ready(node).await;
        let refused = Player::join(&node.gateway, "arena").await.err().expect("no room without Redis");
        assert!(matches!(refused.code(), "UNAVAILABLE" | "TIMEOUT"), "{refused:?}");
        assert_eq!(node.status().await.expect("it tells")["quorum"], false);
    }
    redis.signal(Signal::SIGCONT);
    until_healthy(&cluster).await;
    write(&mut player, "after", &json!(2)).await.expect("its connection and its room are there");
    assert_eq!(epoch().await, before, "no other server has taken it over");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn full_redis_rejects_joins_until_memory_is_free() {
    let redis = RedisServer::start(&[]);
    let cluster = started(3, &[redis.url()], &TIMES).await;
    redis.cli(&["config", "set", "maxmemory", "1mb"]);
    let refused = until("a refused join", || async {
        let refused = Player::join(&cluster.nodes[0].gateway, "arena").await.err();
        refused.filter(|error| error.code() == "UNAVAILABLE").ok_or("it was not refused")
    })
    .await;
    assert_eq!(refused.code(), "UNAVAILABLE");
    until("word of it in the log", || async {
        let log = cluster.nodes[0].log();
        if log.contains("Redis is full") { Ok(()) } else { Err(log) }
    })
    .await;
    redis.cli(&["config", "set", "maxmemory", "0"]);
    until_healthy(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn wrong_password_is_fatal_and_the_password_is_not_logged() {
    let redis = RedisServer::start(&["--requirepass", "sesame-open"]);
    let wrong = format!("redis://:hunter2@127.0.0.1:{}", redis.port);
    for urls in [[wrong], [redis.url()]] {
        let mut cluster = nodes(1, &urls, &[]);
        cluster.nodes[0].start();
        assert_eq!(cluster.nodes[0].exit().await.code(), Some(1), "{}", cluster.nodes[0].log());
        let log = cluster.nodes[0].log();
        let last = log.lines().last().unwrap_or_default();
        assert!(last.contains("Redis refuses the user or password"), "{log}");
        assert!(!log.contains("hunter2") && !log.contains("panicked"), "{log}");
    }
    let mut cluster = nodes(1, &[redis.url()], &[]);
    let node = cluster.nodes.remove(0).with_variable("ROOMRAFT_REDIS_PASSWORD", "sesame-open");
    cluster.nodes.push(node);
    cluster.start().await;
    until_joinable(&cluster.nodes[0]).await;
    assert!(!cluster.nodes[0].log().contains("sesame-open"));
}

async fn until_joinable(node: &Node) {
    until("a join", || async {
        Player::join(&node.gateway, "relay").await.map(drop).map_err(|error| format!("{error:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn node_waits_for_redis_and_reclaims_id_after_crash() {
    let mut redis = RedisServer::start(&[]);
    redis.kill();
    let mut cluster = nodes(1, &[redis.url()], &["--redis-call-max-ms", "500"]);
    cluster.nodes[0].start();
    until("word that it waits", || async {
        let log = cluster.nodes[0].log();
        if log.contains("waiting for Redis") { Ok(()) } else { Err(log) }
    })
    .await;
    redis.restart();
    cluster.nodes[0].ready().await;
    cluster.nodes[0].kill();
    // The restart must not wait for the old 30 s lease to expire.
    let killed = std::time::Instant::now();
    cluster.start().await;
    until_joinable(&cluster.nodes[0]).await;
    assert!(killed.elapsed() < Duration::from_secs(30), "it did not wait for its own lease");
}
