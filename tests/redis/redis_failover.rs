//! Tests promotion of a Redis replica to master, both behind a fixed address and with Redis Sentinel.

use std::process::{Command, Output};

use roomraft::{
    adapter::{DistributedAdapter, EventItem},
    redis::RedisOptions,
};
use test_support::{manual::snippet, ports::free_port, redis::RedisServer, wait::until};
use tokio::task::{JoinHandle, spawn_blocking};

use crate::{
    handles::{TTL, assert_delivered, assert_refused, connected, receive, subscribe},
    proxies::Address,
};

fn master_and_replica() -> [RedisServer; 2] {
    let arguments = ["--requirepass", "sesame", "--masterauth", "sesame", "--repl-diskless-sync", "no"];
    let [master, replica] = [(); 2].map(|()| RedisServer::start(&arguments));
    replica.cli(&["replicaof", "127.0.0.1", &master.port.to_string()]);
    replica.wait_for(&["info", "replication"], "master_link_status:up");
    [master, replica]
}

fn url(port: u16) -> String {
    format!("redis://:sesame@127.0.0.1:{port}")
}

fn sentinel_of(master: &RedisServer) -> RedisServer {
    let sentinel = RedisServer::start(&["--sentinel"]);
    // A stalled Sentinel would suspend failovers for 30 s.
    sentinel.cli(&["sentinel", "debug", "tilt-trigger", "60000", "info-period", "500"]);
    sentinel.cli(&["sentinel", "monitor", "game", "127.0.0.1", &master.port.to_string(), "1"]);
    sentinel.cli(&["sentinel", "set", "game", "auth-pass", "sesame"]);
    sentinel
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn pubsub_moves_to_new_master_after_failover() {
    let [old, new] = master_and_replica();
    let address = Address::of(old.port).await;
    let urls = [url(address.port)];
    let early = connected(RedisOptions::new(&urls)).await;
    let mut early_events = subscribe(&early).await;
    assert_delivered(&early, &mut early_events).await;

    new.cli(&["replicaof", "no", "one"]);
    // Make the old master a replica of an unused port. Clients that stay subscribed to the old master then receive no
    // events from the new master.
    old.cli(&["replicaof", "127.0.0.1", &free_port().to_string()]);
    address.pass_to(new.port);

    let late = connected(RedisOptions::new(&urls)).await;
    assert_delivered(&early, &mut subscribe(&late).await).await;
    receive(&mut early_events, |item| *item == EventItem::Lagged).await;
    assert_delivered(&late, &mut early_events).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn adapter_follows_a_sentinel_failover_even_if_the_old_master_is_up() {
    let [old, new] = master_and_replica();
    let mut sentinel = sentinel_of(&old);
    let urls = [url(free_port()), format!("{}/3?sentinel_master=game", url(sentinel.port))];
    let handle = connected(RedisOptions::new(urls)).await;
    let mut events = subscribe(&handle).await;
    let token = handle.acquire_lock("door", TTL).await.expect("an answer").expect("a free lock");
    new.wait_for(&["-n", "3", "keys", "*"], "door");

    sentinel.wait_for(&["sentinel", "failover", "game"], "OK");
    receive(&mut events, |item| *item == EventItem::Lagged).await;
    sentinel.kill();

    assert!(old.cli(&["role"]).starts_with("master"));
    assert!(handle.extend_lock("door", token, TTL).await.expect("an answer"));
    handle.acquire_lock("gate", TTL).await.expect("an answer");
    assert!(new.cli(&["-n", "3", "keys", "*"]).contains("gate"));
    assert_delivered(&handle, &mut events).await;
}

fn run_planned_failover(sentinel: &RedisServer) -> JoinHandle<Output> {
    let script = snippet("src/guide/redis.md", "A planned failover", "sh").replace("mymaster", "game");
    let (before, after) = script.split_once("-h a -p 26379").expect("the Sentinel's address");
    let script = format!("{before}-h 127.0.0.1 -p {}{after}", sentinel.port);
    spawn_blocking(move || Command::new("sh").args(["-c", &script]).env("REDISCLI_AUTH", "sesame").output().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn planned_failover_of_the_manual_loses_no_write() {
    let [old, new] = master_and_replica();
    let sentinel = sentinel_of(&old);
    sentinel.wait_for(&["sentinel", "replicas", "game"], "master-link-status\nok");
    let options = RedisOptions::new([format!("{}?sentinel_master=game", url(sentinel.port))]);
    let handle = connected(RedisOptions { call_max: TTL, ..options }).await;

    let (script, mut locks) = (run_planned_failover(&sentinel), Vec::new());
    while !script.is_finished() {
        let key = locks.len().to_string();
        locks.push((handle.acquire_lock(&key, TTL).await.expect("an answer").expect("a free lock"), key));
    }
    let output = script.await.unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(new.cli(&["role"]).starts_with("master"));
    old.wait_for(&["info", "replication"], "master_link_status:up");
    for (token, key) in locks {
        assert!(handle.release_lock(&key, token).await.expect("an answer"), "lock {key} is lost");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn refused_planned_failover_ends_the_pause() {
    let master = RedisServer::start(&["--requirepass", "sesame"]);
    let sentinel = sentinel_of(&master);
    let output = run_planned_failover(&sentinel).await.unwrap();
    assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains("NOGOODSLAVE"), "{output:?}");
    connected(RedisOptions::new([url(master.port)])).await.acquire_lock("door", TTL).await.expect("an answer");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn adapter_follows_reconfigured_sentinels() {
    let [first, promoted] = master_and_replica();
    let failed_over = sentinel_of(&first);
    failed_over.wait_for(&["sentinel", "failover", "game"], "OK");
    failed_over.wait_for(&["sentinel", "get-master-addr-by-name", "game"], &promoted.port.to_string());
    let sentinels = [failed_over, RedisServer::start(&["--sentinel"])];
    let urls = [url(sentinels[0].port), url(sentinels[1].port), format!("{}?sentinel_master=game", url(free_port()))];
    let handle = connected(RedisOptions::new(urls)).await;
    let mut events = subscribe(&handle).await;

    let other = RedisServer::start(&["--requirepass", "sesame"]);
    for sentinel in &sentinels {
        sentinel.cli(&["sentinel", "remove", "game"]);
        sentinel.cli(&["sentinel", "monitor", "game", "127.0.0.1", &other.port.to_string(), "2"]);
    }
    until("a write to the other master", async || {
        let written = handle.acquire_lock(&format!("gate-{}", rand::random::<u32>()), TTL).await;
        if other.cli(&["keys", "*"]).contains("gate") { Ok(()) } else { Err(written) }
    })
    .await;
    receive(&mut events, |item| *item == EventItem::Lagged).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn sentinel_urls_and_passwords_are_validated() {
    let master = RedisServer::start(&["--requirepass", "sesame"]);
    let sentinel = sentinel_of(&master);
    let named = |url: String, name: &str| vec![format!("{url}?sentinel_master={name}")];
    for (urls, words) in [
        (vec![sentinel.url()], "?sentinel_master=NAME"),
        (vec![sentinel.url(), sentinel.url()], "?sentinel_master=NAME"),
        (vec![url(sentinel.port)], "?sentinel_master=NAME"),
        (vec![format!("{}/3", sentinel.url())], "?sentinel_master=NAME"),
        (named(url(sentinel.port), "other"), "\"other\" is unknown"),
        (named(url(master.port), "game"), "not that of a Sentinel"),
        (named(sentinel.url(), "game"), "user or password"),
    ] {
        assert_refused(RedisOptions::new(urls), words).await;
    }
    sentinel.cli(&["acl", "setuser", "default", ">its-own"]);
    assert_refused(RedisOptions::new(named(url(sentinel.port), "game")), "no Sentinel names the master").await;
    let urls = named(format!("redis://:its-own@127.0.0.1:{}", sentinel.port), "game");
    connected(RedisOptions { password: Some("sesame".to_owned()), ..RedisOptions::new(urls) }).await;
    sentinel.cli(&["-a", "its-own", "acl", "setuser", "default", ">sesame"]);
    let password_only_in_first = [vec![url(free_port())], named(sentinel.url(), "game")].concat();
    connected(RedisOptions::new(password_only_in_first)).await;
}
