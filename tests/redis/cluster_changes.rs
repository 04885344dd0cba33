//! Nodes of a Redis Cluster fail over, and their addresses pass to others.

use std::time::Duration;

use roomraft::{
    adapter::{DistributedAdapter, EventItem},
    redis::{RedisAdapter, RedisOptions},
};
use test_support::{ports::free_port, redis::RedisServer, wait::until};

use crate::{
    growth::guilds::{Host, guild, keys, options, raise},
    handles::{TTL, assert_delivered, connected, receive, subscribe},
    proxies::Address,
    redis_setups::documented_user,
};

fn node() -> RedisServer {
    RedisServer::start_with(|_, _| {
        let fixed = "--cluster-enabled yes --cluster-node-timeout 3600000 --cluster-announce-ip 127.0.0.1";
        let all =
            format!("{fixed} --repl-diskless-sync no --repl-ping-replica-period 1 --cluster-port {}", free_port());
        all.split(' ').map(str::to_owned).collect()
    })
}

fn id(node: &RedisServer) -> String {
    node.cli(&["cluster", "myid"]).trim().to_owned()
}

fn until_up(node: &RedisServer) {
    node.wait_for(&["cluster", "info"], "cluster_state:ok");
}

fn only_master() -> RedisServer {
    let master = node();
    master.cli(&["cluster", "addslotsrange", "0", "16383"]);
    master
}

fn meet(node: &RedisServer, other: &RedisServer) {
    let bus = other.cli(&["config", "get", "cluster-port"]);
    node.cli(&["cluster", "meet", "127.0.0.1", &other.port.to_string(), bus.lines().nth(1).unwrap()]);
}

fn replica_of(master: &RedisServer) -> RedisServer {
    let replica = node();
    meet(&replica, master);
    replica.wait_for(&["cluster", "replicate", &id(master)], "OK");
    master.wait_for(&["cluster", "slots"], &id(&replica));
    until_up(master);
    replica
}

fn promote(replica: &RedisServer, master: &RedisServer) {
    replica.cli(&["cluster", "failover", "takeover"]);
    master.wait_for(&["role"], "slave");
}

async fn until_writes_reach(adapter: &RedisAdapter, master: &RedisServer) {
    until("a write", async || {
        let name = format!("gate-{}", rand::random::<u64>());
        let written = adapter.acquire_lock(&name, TTL).await;
        if master.cli(&["keys", "*"]).contains(&name) { Ok(()) } else { Err(written) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn successor_at_the_same_address_is_reached() {
    let old = only_master();
    let (successor, address) = (replica_of(&old), Address::of(old.port).await);
    for node in [&old, &successor] {
        node.cli(&["config", "set", "cluster-announce-port", &address.port.to_string()]);
    }
    let adapter = connected(RedisOptions::new([address.url()])).await;
    address.pass_to(successor.port);
    promote(&successor, &old);
    until_writes_reach(&adapter, &successor).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn url_of_another_cluster_counts_only_once_the_own_is_gone() {
    let (master, other) = (only_master(), only_master());
    let (replica, seed) = (replica_of(&master), Address::of(master.port).await);
    until_up(&other);
    let adapter = connected(RedisOptions::new([seed.url()])).await;
    let mut events = subscribe(&adapter).await;
    seed.pass_to(other.port);
    promote(&replica, &master);
    until_writes_reach(&adapter, &replica).await;
    other.wait_for(&["info", "commandstats"], "cluster|slots");
    // One for each address that the adapter knows.
    for _ in 0..3 {
        assert!([&master, &replica].iter().any(|node| node.cli(&["client", "kill", "type", "pubsub"]).trim() != "0"));
        receive(&mut events, |item| *item == EventItem::Lagged).await;
        assert_delivered(&adapter, &mut events).await;
    }
    until_writes_reach(&adapter, &replica).await;
    assert_eq!(other.cli(&["dbsize"]).trim(), "0");

    drop((master, replica));
    until_writes_reach(&adapter, &other).await;
}

/// Returns a master with the guilds' first shard, and one with their second.
fn two_masters() -> [RedisServer; 2] {
    let (source, target) = (only_master(), node());
    let slot = source.cli(&["cluster", "keyslot", "{guild$named$single$private#1}"]);
    source.cli(&["cluster", "delslots", slot.trim()]);
    target.cli(&["cluster", "addslots", slot.trim()]);
    for (master, epoch) in [(&source, "1"), (&target, "2")] {
        master.cli(&["cluster", "set-config-epoch", epoch]);
    }
    meet(&source, &target);
    [source, target]
}

/// Raises the shard count while the replica of one master gets no writes. Then promotes it, and repeats the command.
async fn raise_with_a_failover_of(failing: usize) {
    let masters = two_masters();
    let (master, replica) = (&masters[failing], replica_of(&masters[failing]));
    meet(&replica, &masters[1 - failing]);
    let all = [&masters[0], &masters[1], &replica];
    all.into_iter().for_each(until_up);
    let options = RedisOptions { urls: all.map(|node| documented_user(node, &[])).into(), ..options(master) };
    let host = Host::start("a", options.clone()).await;
    host.create_sleeping(8).await;
    master.cli(&["set", &format!("{{guild$named$single$private#{failing}}}last"), "1"]);
    replica.wait_for(&["keys", "*last"], "last");
    replica.cli(&["config", "set", "masterauth", "wrong"]);
    replica.cli(&["client", "kill", "type", "master"]);

    let hasty = RedisOptions { call_max: Duration::from_secs(1), ..options.clone() };
    until("the refusal", async || {
        let error = raise(&hasty, 2).await.expect_err("no move is replicated").to_string();
        if error.contains("0 of the 1 replicas") { Ok(()) } else { Err(error) }
    })
    .await;
    assert_usable(&host).await;
    promote(&replica, master);
    assert_usable(&host).await;
    assert_eq!(raise(&options, 2).await.unwrap().conflicts, []);
    assert_eq!([&replica, &masters[1 - failing]].map(|master| keys(master, "*}:room:*").len()), [4, 4]);
}

async fn assert_usable(host: &Host) {
    for number in 0..8 {
        assert_eq!(host.version(&guild(number)).await, Some(1), "guild {number}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn raise_survives_a_failover_of_the_source() {
    raise_with_a_failover_of(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn raise_survives_a_failover_of_the_target() {
    raise_with_a_failover_of(1).await;
}
