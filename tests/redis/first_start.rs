//! A Redis that would lose rooms gets no new registry, but stops no deployment that has run.

use std::{sync::Arc, time::Duration};

use roomraft::{adapter::AdapterError, prelude::*};
use test_support::{redis::RedisServer, wait::until};

use crate::handles::{assert_refused, connected};

#[derive(Default)]
struct Guild;

#[async_trait::async_trait]
impl roomraft::room::RoomHooks for Guild {
    fn saving(&self) -> SaveConfig {
        SaveConfig::new().sleep_after(Duration::from_secs(1))
    }
}

fn adapter(redis: &RedisServer) -> RedisAdapter {
    RedisAdapter::new(RedisOptions::new([redis.url()]))
}

async fn start_guilds(adapter: RedisAdapter) -> Result<DistributedRoomManager, AdapterError> {
    let manager = DistributedRoomManager::new(Arc::new(adapter), ManagerOptions::default());
    manager.define("guild", RoomConfig::new(), Guild::default).unwrap();
    manager.start().await.map(|()| manager)
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn eviction_of_all_keys_is_refused_only_on_a_new_registry() {
    let redis = RedisServer::start(&["--maxmemory-policy", "allkeys-lfu"]);
    for _attempt in 0..2 {
        assert_refused(RedisOptions::new([redis.url()]), "set its maxmemory-policy to noeviction").await;
    }
    for policy in ["noeviction", "allkeys-lfu"] {
        redis.cli(&["config", "set", "maxmemory-policy", policy]);
        connected(RedisOptions::new([redis.url()])).await;
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn sleep_without_an_append_only_file_is_refused_at_each_attempt() {
    let redis = RedisServer::start(&[]);
    for _attempt in 0..2 {
        let Err(AdapterError::Startup(refusal)) = start_guilds(adapter(&redis)).await else { panic!("it has started") };
        assert!(
            ["guild", "appendonly yes", "--redis-accept-no-aof"].iter().all(|word| refusal.contains(word)),
            "{refusal}"
        );
    }
    start_guilds(adapter(&redis).accept_no_aof(true)).await.unwrap();
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn sleep_starts_with_an_append_only_file_or_without_the_right_to_ask() {
    for setting in [["config", "set", "appendonly", "yes"], ["acl", "setuser", "default", "-info"]] {
        let redis = RedisServer::start(&[]);
        redis.cli(&setting);
        start_guilds(adapter(&redis)).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn first_sleeping_type_needs_an_append_only_file_and_a_restart_does_not() {
    let (redis, log) = (RedisServer::start(&[]), test_support::log::Captured::start());
    let matches = DistributedRoomManager::new(Arc::new(adapter(&redis)), ManagerOptions::default());
    matches.define("match", RoomConfig::new(), RelayRoom::default).unwrap();
    matches.start().await.unwrap();
    matches.stop(true).await.unwrap();
    assert!(matches!(start_guilds(adapter(&redis)).await, Err(AdapterError::Startup(_))));

    let guilds = start_guilds(adapter(&redis).accept_no_aof(true)).await.unwrap();
    guilds.create(&"guild".parse().unwrap(), Value::Null).await.unwrap();
    until("the rule", async || redis.cli(&["keys", "*sleep_rule"]).find("guild").ok_or("none")).await;
    guilds.stop(true).await.unwrap();
    let _guilds = start_guilds(adapter(&redis)).await.unwrap();
    until("the warning", async || (log.lines("without an append-only file") == 1).then_some(()).ok_or("none")).await;
}
