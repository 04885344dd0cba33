//! No key has a TTL that would let a full Redis evict it, and the servers delete expired keys themselves.

use std::time::Duration;

use roomraft::{
    internals::{KeyEntry, internal_registry},
    prelude::*,
};
use test_support::{player::Player, redis::RedisServer, wait::until};

use crate::{
    handles::{TTL, connected, until_probed},
    nodes::started,
};

/// Lets every deadline of a key pass, and with it the time of every sweep.
const LET_TIME_PASS: &str = "for _, pattern in ipairs({ '*}:expiries', '*{sweeps}:due' }) do
  for _, key in ipairs(redis.call('KEYS', pattern)) do
    for _, name in ipairs(redis.call('ZRANGE', key, 0, -1)) do
      if not name:find('^probe:') then redis.call('ZADD', key, 1, name) end
    end
  end
end";

async fn until_gone(redis: &RedisServer, pattern: &str) {
    until(pattern, async || {
        Some(redis.cli(&["keys", pattern])).filter(|keys| !keys.trim().is_empty()).map_or(Ok(()), Err)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn full_redis_with_a_volatile_policy_evicts_nothing() {
    let redis = RedisServer::start(&["--maxmemory-policy", "volatile-lru"]);
    let cluster = started(1, &[redis.url()], &[]).await;
    let adapter = connected(RedisOptions::new([redis.url()])).await;
    let _player = Player::join(&cluster.any().gateway, "relay").await.unwrap();
    let token = adapter.acquire_lock("ban", TTL).await.unwrap().unwrap();
    let entry = KeyEntry { is_final: true, text: "paid".into() };
    internal_registry(&adapter).unwrap().store_key("order", entry).await.unwrap();
    until_probed(&redis).await;

    redis.cli(&["config", "set", "maxmemory", "1"]);
    assert!(redis.cli(&["set", "more", "data"]).contains("OOM"));
    assert!(redis.cli(&["info", "stats"]).contains("evicted_keys:0\r"));
    assert!(adapter.extend_lock("ban", token, TTL).await.unwrap());
    assert!(!cluster.any().log().contains("maxmemory-policy"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn another_adapter_sweeps_only_what_has_expired() {
    let redis = RedisServer::start(&[]);
    let writer = connected(RedisOptions::new([redis.url()])).await;
    for key in ["over", "extended", "older"] {
        writer.acquire_lock(key, TTL).await.unwrap().unwrap();
    }
    let entry = KeyEntry { is_final: true, text: "paid".into() };
    internal_registry(&writer).unwrap().store_key("order", entry).await.unwrap();
    writer.disconnect().await.unwrap();
    redis.cli(&["eval", LET_TIME_PASS, "0"]);
    redis.cli(&["zadd", "dist:{lock:extended}:expiries", "9000000000000", "lock"]);
    // This is how a server of 0.1.11 extends a lock.
    redis.cli(&["pexpire", "dist:{lock:older}:lock", "600000"]);

    let sweeper = connected(RedisOptions::new([redis.url()])).await;
    for pattern in ["*{lock:over}*", "*{idempotency:*", "*{lock:older}:expiries", "*{sweeps}:taken"] {
        until_gone(&redis, pattern).await;
    }
    for key in ["extended", "older"] {
        assert_eq!(sweeper.acquire_lock(key, Duration::from_secs(1)).await.unwrap(), None, "{key}");
    }
    assert!(redis.cli(&["zrange", "dist:{sweeps}:due", "0", "-1"]).contains("extended"), "it is swept again later");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn shard_forgets_a_stopped_server_but_not_one_that_is_back() {
    let redis = RedisServer::start(&[]);
    let manager = async |number| {
        test_support::managers::start_manager(
            number,
            RedisOptions::new([redis.url()]),
            ManagerOptions::default(),
            &["arena"],
        )
        .await
    };
    for number in [1, 2] {
        manager(number).await.stop(true).await.unwrap();
    }
    let _back = manager(2).await;
    redis.cli(&["eval", LET_TIME_PASS, "0"]);
    until_gone(&redis, "*{arena#0}:server:s1").await;
    assert_eq!(redis.cli(&["hget", "dist:{arena#0}:server:s2", "status"]).trim(), "online");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn keys_that_a_crashed_server_has_not_listed_are_swept() {
    let redis = RedisServer::start(&[]);
    let writer = connected(RedisOptions::new([redis.url()])).await;
    for key in ["over", "held"] {
        writer.acquire_lock(key, TTL).await.unwrap().unwrap();
    }
    writer.disconnect().await.unwrap();
    redis.cli(&["del", "dist:{sweeps}:due"]);
    redis.cli(&["eval", LET_TIME_PASS, "0"]);
    redis.cli(&["zadd", "dist:{lock:held}:expiries", "9000000000000", "lock"]);

    let sweeper = connected(RedisOptions::new([redis.url()])).await;
    until("the search", async || redis.cli(&["zrange", "dist:{sweeps}:due", "0", "-1"]).find("sweeps").ok_or("none"))
        .await;
    redis.cli(&["zadd", "dist:{sweeps}:due", "1", "dist:{sweeps}:"]);
    until_gone(&redis, "*{lock:over}*").await;
    assert_eq!(sweeper.acquire_lock("held", TTL).await.unwrap(), None);
}
