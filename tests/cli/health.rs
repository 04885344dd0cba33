//! Health checks and metrics while a cluster fails.

use std::{
    ffi::OsString,
    time::{Duration, Instant},
};

use nix::sys::signal::Signal;
use roomraft::internals::game_from;
use serde_json::json;
use test_support::{
    command::{ended, roomraft, run},
    process::{ARGUMENTS, Cluster, Node},
    redis::RedisServer,
    wait::until,
};

use crate::sleep::{Diary, join_and_leave};

pub(crate) async fn until_check_gives(node: &Node, code: i32, reason: &str) {
    until(&format!("exit code {code}"), async || {
        let told = with_token(node, &["status", "--check"]);
        if told.code == Some(code) && told.stderr.contains(reason) { Ok(()) } else { Err(told.stderr) }
    })
    .await;
}

pub(crate) fn with_token(node: &Node, arguments: &[&str]) -> test_support::command::Ended {
    let variables = [("ROOMRAFT_OPS", node.ops.as_str()), ("ROOMRAFT_OPS_TOKEN", node.token())];
    ended(roomraft().args(arguments).envs(variables).output().expect("the binary starts"))
}

#[tokio::test]
async fn exit_code_of_the_status_check_reflects_cluster_health() {
    let mut cluster = Cluster::started(3, &[]).await;
    until_check_gives(&cluster.nodes[0], 0, "").await;
    let leader = cluster.leader().await;
    let mut stopped = cluster.nodes.remove(leader);
    stopped.kill();
    until_check_gives(&cluster.nodes[0], 3, &format!("{} does not answer", stopped.server_id)).await;

    let leader = cluster.leader().await;
    cluster.nodes.remove(leader).kill();
    let last = &cluster.nodes[0];
    until_check_gives(last, 1, "majority").await;
    assert!(last.status().await.expect("a status")["leader"].is_null());
    for command in ["status", "servers", "rooms"] {
        let told = with_token(last, &[command]);
        assert!(told.code == Some(0) && told.stderr.contains("out of date"), "{command}: {}", told.stderr);
    }
    let secret = cluster.folder.path().join("secret").display().to_string();
    let told = run(&["drain", "--ops", &last.ops, "--secret-file", &secret]);
    assert!(told.code == Some(1) && told.stderr.contains("not confirmed"), "{}{}", told.stdout, told.stderr);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn a_scrape_succeeds_while_redis_hangs() {
    const SCRAPE_TIMEOUT: Duration = Duration::from_secs(5);
    let redis = RedisServer::start(&[]);
    let cluster = Cluster::started(1, &["--adapter", "redis", "--redis-url", &redis.url()]).await;
    redis.signal(Signal::SIGSTOP);
    let began = Instant::now();
    let metrics = cluster.any().http("/metrics").await.expect("metrics");
    assert!(began.elapsed() < SCRAPE_TIMEOUT, "{:?}", began.elapsed());
    assert!(metrics.as_str().is_some_and(|text| text.contains("\nroomraft_quorum 0\n")), "{metrics}");
    let told = run(&["servers", "--ops", &cluster.any().ops]);
    assert!(told.code == Some(1) && told.stderr.contains("cannot read the registry"), "{}", told.stderr);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn full_redis_fails_the_check_but_not_readiness() {
    let redis = RedisServer::start(&[]);
    let cluster = Cluster::started(1, &["--adapter", "redis", "--redis-url", &redis.url()]).await;
    redis.cli(&["config", "set", "maxmemory", "1"]);
    until_check_gives(cluster.any(), 3, "Redis is full").await;
    let told = run(&["status", "--check", "--ops", &cluster.any().ops]);
    assert!(told.code == Some(3) && told.stderr.contains("need the operators' token"), "{}", told.stderr);
    assert!(!told.stdout.contains("Redis is full"), "a cause may name a room");
    cluster.any().ready().await;
    redis.cli(&["config", "set", "maxmemory", "0"]);
    until_check_gives(cluster.any(), 0, "").await;
}

#[tokio::test]
async fn unserved_rooms_are_reported_listed_and_disposed_of() {
    unserved_rooms(&["--bootstrap-expect", "1"]).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn unserved_rooms_are_reported_listed_and_disposed_of_on_redis() {
    let redis = RedisServer::start(&["--appendonly", "yes"]);
    unserved_rooms(&["--adapter", "redis", "--redis-url", &redis.url()]).await;
}

/// Leaves sleeping rooms of a game to a node that lacks their types.
async fn unserved_rooms(arguments: &[&str]) {
    const TOKEN: &str = "a token for the operators of this test";
    let mut cluster = Cluster::new(1, arguments);
    let node = &mut cluster.nodes[0];
    node.set_variable("ROOMRAFT_OPS_TOKEN", TOKEN);
    node.serve_by("sleep::serve");
    node.start();
    node.ready().await;
    let (named, _) = join_and_leave(node, json!({ "roomType": "journal", "roomKey": "one" })).await;
    let (private, _) = join_and_leave(node, json!({ "roomType": "diary", "private": true })).await;
    let (ordinary, _) = join_and_leave(node, json!({ "roomType": "diary" })).await;
    until_check_gives(node, 0, "").await;
    node.signal(Signal::SIGTERM);
    node.exit().await;
    node.serve_by("health::serve");
    node.start();

    until_check_gives(node, 3, "unserved_type [type journal] [rooms journal:one]").await;
    let status = ended(roomraft().args(["status", "--ops", &node.ops]).output().expect("the binary starts")).stdout;
    assert!(status.contains("see src/guide/runbook.md#a-type-is-renamed\n"), "{status}");
    node.ready().await;
    node.http("/healthz").await.expect("the process works");
    let metrics = node.http("/metrics").await.expect("metrics");
    assert!(metrics.as_str().is_some_and(|text| text.contains("problems{kind=\"unserved_type\"} 3\n")), "{metrics}");
    let table = with_token(node, &["rooms"]).stdout;
    assert!(table.contains(" diary ") && !table.contains('$'), "{table}");
    for (query, expected) in [
        ("journal", json!([[named, "named", "journal"]])),
        ("diary&limit=1", json!([[private, "private", "diary"]])),
        ("diary&limit=1&offset=1", json!([[ordinary, "ordinary", "diary"]])),
    ] {
        let listed = node.http(&format!("/rooms?type={query}")).await.expect("a list");
        let rooms = listed["rooms"].as_array().expect("rooms").iter();
        let rooms: Vec<_> = rooms.map(|room| [&room["roomId"], &room["kind"], &room["definedType"]]).collect();
        assert_eq!(json!(rooms), expected);
    }
    for room in [named, private, ordinary] {
        let told = roomraft().args(["dispose", &room, "--ops", &node.ops]).env("ROOMRAFT_OPS_TOKEN", TOKEN).output();
        let told = ended(told.expect("the binary starts"));
        assert_eq!(told.code, Some(0), "{}", told.stderr);
    }
    until_check_gives(node, 0, "").await;
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    let words: Vec<OsString> = ["game"].into_iter().chain(arguments.lines()).map(Into::into).collect();
    game_from(&words).room::<Diary>("renamed").run().expect("the game serves");
}
