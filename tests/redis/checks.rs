//! What endangers data is also reported if it begins after the start, and stops no node.

use std::{fs, time::Duration};

use roomraft::prelude::{Deserialize, Game, RedisOptions, Room, SaveConfig, Serialize};
use serde_json::Value;
use test_support::{
    player::Player,
    process::{ARGUMENTS, Cluster, Node},
    redis::{RedisCluster, RedisServer},
};

use crate::{
    handles::{connected, until_probed},
    nodes::{nodes, started, until_logged, until_problem},
    proxies::Address,
};

const EVICT: [&str; 4] = ["config", "set", "maxmemory-policy", "allkeys-lru"];

#[derive(Default, Serialize, Deserialize)]
struct Sleeper {
    gold: u32,
}

impl Room for Sleeper {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::from_millis(1));
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        Game::from_env().expect("valid settings").room::<Sleeper>("relay").run().expect("the game serves");
    }
}

async fn with_sleeping_rooms(url: String, flags: &[&str]) -> Cluster {
    let mut cluster = nodes(1, &[url], flags);
    cluster.nodes[0].serve_by("checks::serve");
    cluster.nodes[0].set_flags_as_variables();
    cluster.start().await;
    // The first room tells the server that its type sleeps.
    Player::join(&cluster.any().gateway, "relay").await.expect("a seat");
    cluster
}

async fn until_ready_with(node: &Node, kind: &str, text: &str) -> Value {
    let problem = until_problem(node, kind, |problem| problem.to_string().contains(text)).await;
    node.ready().await;
    problem
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn new_master_without_an_append_only_file_is_a_problem() {
    let old = RedisServer::start(&["--appendonly", "yes", "--repl-diskless-sync", "no"]);
    let new = RedisServer::start(&["--replicaof", "127.0.0.1", &old.port.to_string()]);
    let address = Address::of(old.port).await;
    let cluster = with_sleeping_rooms(address.url(), &["--redis-accept-no-aof", "false"]).await;
    until_probed(&new).await;
    until_problem(cluster.any(), "unsafe_redis", Value::is_null).await;

    new.cli(&["replicaof", "no", "one"]);
    address.pass_to(new.port);
    drop(old);
    until_ready_with(cluster.any(), "unsafe_redis", "--redis-accept-no-aof").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn accepting_no_append_only_file_accepts_no_eviction() {
    let redis = RedisServer::start(&[]);
    let cluster = with_sleeping_rooms(redis.url(), &["--redis-accept-no-aof", "true"]).await;
    redis.cli(&EVICT);
    assert_eq!(until_ready_with(cluster.any(), "unsafe_redis", "noeviction").await["count"], 1);
    let log = cluster.any().log();
    assert!(!["append-only", "may not run", "the data directory"].iter().any(|text| log.contains(text)), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn promoted_replica_of_a_cluster_that_evicts_is_a_problem() {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    let cluster = started(1, &redis.urls(), &[]).await;
    let master = format!("master_port:{}\r", redis.servers[redis.owner("{servers}")].port);
    let replica = redis.servers.iter().find(|server| server.cli(&["info", "replication"]).contains(&master)).unwrap();
    replica.wait_for(&["info", "replication"], "master_link_status:up");
    replica.cli(&EVICT);
    replica.cli(&["cluster", "failover", "takeover"]);
    until_ready_with(cluster.any(), "unsafe_redis", "noeviction").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn withdrawn_permissions_are_logged_and_clear_no_problem() {
    let redis = RedisServer::start(&[]);
    connected(RedisOptions::new([redis.url()])).await;
    redis.cli(&EVICT);
    let cluster = started(1, &[redis.url()], &[]).await;
    redis.cli(&["acl", "setuser", "default", "-unsubscribe", "-info"]);
    until_logged(cluster.any(), "may not run UNSUBSCRIBE").await;
    until_logged(cluster.any(), "does not show maxmemory_policy").await;
    until_ready_with(cluster.any(), "unsafe_redis", "noeviction").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn missing_data_directory_is_a_problem_until_it_is_back() {
    let redis = RedisServer::start(&[]);
    let cluster = started(1, &[redis.url()], &[]).await;
    let (node, elsewhere) = (cluster.any(), cluster.folder.path().join("elsewhere"));
    fs::rename(&node.data_dir, &elsewhere).unwrap();
    until_ready_with(node, "faulty_storage", node.data_dir.to_str().unwrap()).await;
    fs::rename(&elsewhere, &node.data_dir).unwrap();
    until_problem(node, "faulty_storage", Value::is_null).await;
}
