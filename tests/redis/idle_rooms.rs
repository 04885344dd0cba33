//! A server with many rooms seldom lists them, unless Redis may have lost writes.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use futures_util::{StreamExt, stream};
use roomraft::{
    model::RoomType,
    redis::{RedisAdapter, RedisOptions},
    room::{DistributedRoomManager, ManagerOptions, RoomConfig, RoomHooks},
};
use serde_json::Value;
use test_support::{redis::RedisServer, wait::until};
use tokio::time::Instant;

use crate::{handles::until_probed, monitor::Monitor};

const ROOMS: u32 = 1_000;
/// The shortest pause between two lists of so many rooms.
const PAUSE: Duration = Duration::from_secs(14);

struct Table;

#[async_trait]
impl RoomHooks for Table {}

/// Returns once the server has stopped listing its rooms with each probe.
async fn idle_server(redis: &RedisServer) -> DistributedRoomManager {
    let long = Duration::from_mins(10);
    let adapter =
        RedisAdapter::new(RedisOptions { server_ttl: long, call_max: long, ..RedisOptions::new([redis.url()]) });
    let options = ManagerOptions { capacity: 2 * ROOMS, ..ManagerOptions::default() };
    let manager = DistributedRoomManager::new(Arc::new(adapter), options);
    manager.define("table", RoomConfig::new().auto_dispose(false), || Table).unwrap();
    manager.start().await.expect("registered");
    let table = RoomType::new("table").unwrap();
    let create = |_| async { drop(manager.create(&table, Value::Null).await.expect("a room")) };
    stream::iter(0..ROOMS).for_each_concurrent(32, create).await;
    until("a probe without a list", async || match lists_with_probes(redis).await {
        0 => Ok(()),
        lists => Err(lists),
    })
    .await;
    manager
}

/// Counts the lists of all rooms during two probes. Each reconciliation begins with one.
async fn lists_with_probes(redis: &RedisServer) -> u32 {
    let monitor = Monitor::start(redis).await;
    until_probed(redis).await;
    // A count of the records that are read would include the first writes of each room.
    let is_first_page = |line: &&String| line.contains(r#"{table#0}:-" "{\"among\":\"awake\""#);
    monitor.seen(redis, "probed twice").await.iter().filter(is_first_page).count().try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn idle_server_lists_its_rooms_seldom() {
    let redis = RedisServer::start(&[]);
    let _manager = idle_server(&redis).await;
    let began = Instant::now();
    let lists = lists_with_probes(&redis).await + lists_with_probes(&redis).await;
    // The last list may be from a time with few rooms, so the next may follow soon.
    assert!(PAUSE * lists.saturating_sub(1) <= began.elapsed(), "{lists} lists in {:?}", began.elapsed());
}

/// Causes trouble with the command, and checks that each reconciliation lists the rooms from then on.
async fn assert_lists_after(command: impl Fn(&str) -> Vec<&str>) {
    let redis = RedisServer::start(&[]);
    let _manager = idle_server(&redis).await;
    redis.cli(&command(redis.cli(&["keys", "*:probe:*"]).trim()));
    for turn in 0..3 {
        assert!(lists_with_probes(&redis).await > 0, "no list in turn {turn}");
    }
}

/// No call fails and no event is missed: the adapter connects again, as it would to a new master.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn broken_connection_ends_the_pause_between_lists() {
    assert_lists_after(|_| vec!["client", "kill", "type", "normal"]).await;
}

/// Until it has subscribed again, only lists tell a server of the rooms that others place on it or offer to it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn lost_subscription_ends_the_pause_between_lists() {
    assert_lists_after(|_| vec!["client", "kill", "type", "pubsub"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn lost_write_ends_the_pause_between_lists() {
    assert_lists_after(|counter| vec!["hincrby", counter, "count", "-1"]).await;
}
