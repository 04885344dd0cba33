//! Checks the commands sent to Redis: joins never scan, and no command spans two slots.

use std::collections::BTreeMap;

use test_support::{
    crowd::crowd,
    player::Player,
    redis::{RedisCluster, RedisServer},
};

use crate::{monitor::Monitor, nodes::started};

const ARENA: [&str; 2] = ["--room", "arena=relay,max_players=4"];

/// Parses a line such as `1700000000.1 [0 127.0.0.1:5000] "EVALSHA" "…"`. Returns the lowercase command and whether a
/// script issued it.
fn command(line: &str) -> Option<(String, bool)> {
    let (from, words) = line.split_once("] ")?;
    let name = words.split('"').nth(1)?;
    Some((name.to_ascii_lowercase(), from.ends_with(" lua")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn joins_use_indexes_and_never_scan() {
    let redis = RedisServer::start(&[]);
    let cluster = started(3, &[redis.url()], &[&ARENA[..], &["--capacity", "400"]].concat()).await;
    let mut players = crowd(&cluster.gateways(), 200).join_all().await;
    let monitor = Monitor::start(&redis).await;
    let joins = 200;
    players.extend(crowd(&cluster.gateways(), joins).join_all().await);
    let lines = monitor.seen(&redis, "joins-are-over").await;
    assert!(players.iter().all(|(_, outcome)| outcome.is_ok()), "every join ends in a seat");

    let mut counts: BTreeMap<(String, bool), usize> = BTreeMap::new();
    for found in lines.iter().filter_map(|line| command(line)) {
        *counts.entry(found).or_default() += 1;
    }
    for forbidden in ["keys", "scan", "sscan", "hscan", "zscan", "hkeys", "sort"] {
        for by_script in [false, true] {
            assert_eq!(counts.get(&(forbidden.to_owned(), by_script)), None, "{forbidden}: {counts:?}");
        }
    }
    let calls: usize = lines
        .iter()
        .filter(|line| line.contains(r#"\"op\":\"join_"#))
        .map(|line| line.matches(r#"\"seat\":"#).count())
        .sum();
    assert!(calls >= joins, "{counts:?}");
    for line in &lines {
        assert_read_is_bounded(line);
    }
}

/// Asserts that HGETALL and unbounded range reads touch only per-room keys and server keys. The size of these keys does
/// not depend on the number of rooms.
fn assert_read_is_bounded(line: &str) {
    let Some((name, _)) = command(line) else { return };
    let words: Vec<&str> = line.split('"').skip(1).step_by(2).collect();
    let key = words.get(1).copied().unwrap_or_default();
    if name == "hgetall" {
        assert!(
            key.contains("}:room:") || key.contains("}:seats:") || key.contains("}:server:") || key.contains("servers"),
            "{line}"
        );
    }
    if name == "smembers" || name == "hvals" {
        assert!(key.starts_with("dist:{servers}:"), "{line}");
    }
    if name == "zrange" || name == "zrangebyscore" || name == "zrangebylex" {
        let whole = words.get(3) == Some(&"-1") || words.get(3) == Some(&"+inf") && !words.contains(&"LIMIT");
        // A shard's `changed` has one entry for each server. A busy server reads it to find another one for a new room.
        assert!(!whole || key.contains("servers") || key.ends_with("}:changed"), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn commands_use_one_slot_and_reach_the_right_node() {
    let redis = RedisCluster::start();
    let types = ["--room", "arena=relay,max_players=4", "--room", "lobby=relay,max_players=4"];
    let sharded = [&types[..], &["--redis-shards", "3", "--server-ttl-ms", "1500"]].concat();
    let mut cluster = started(3, &redis.urls(), &sharded).await;
    let players = crowd(&cluster.gateways(), 60).join_all().await;
    assert!(players.iter().all(|(_, outcome)| outcome.is_ok()), "every join ends in a seat");
    for gateway in cluster.gateways() {
        Player::join(&gateway, "lobby").await.expect("a seat");
    }
    cluster.nodes[2].kill();
    crate::nodes::servers(&cluster.nodes[0], 2).await;
    let mut calls = 0;
    for server in &redis.servers {
        let errors = server.cli(&["info", "errorstats"]);
        assert!(!errors.contains("CROSSSLOT"), "{errors}");
        let moved = errors.lines().find_map(|line| line.strip_prefix("errorstat_MOVED:count="));
        let moved: usize = moved.and_then(|count| count.trim().parse().ok()).unwrap_or(0);
        assert!(moved <= 60, "a command that is sent to the wrong node time and again: {errors}");
        let stats = server.cli(&["info", "commandstats"]);
        let evals = stats.lines().find_map(|line| line.strip_prefix("cmdstat_evalsha:calls="));
        calls += evals.and_then(|rest| rest.split(',').next()?.parse::<usize>().ok()).unwrap_or(0);
    }
    assert!(calls > 60, "the cluster was used: {calls}");
}
