//! Recovery from snapshot loss in Redis.

use serde_json::json;
use test_support::{player::Player, redis::RedisServer, wait::until};

use crate::nodes::{started, write};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn an_idle_room_replaces_its_lost_snapshot() {
    let redis = RedisServer::start(&[]);
    let cluster = started(1, &[redis.url()], &["--room", "arena=relay", "--snapshot-interval-ms", "100"]).await;
    let (mut player, _) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("a seat");
    write(&mut player, "gold", &json!(500)).await.expect("an acknowledged write");
    let saved = || async {
        let key = redis.cli(&["--scan", "--pattern", "*snap:*"]).trim().to_owned();
        let snapshot = redis.cli(&["get", &key]);
        if snapshot.contains(r#""gold":500"#) { Ok(key) } else { Err(snapshot) }
    };
    let key = until("the first snapshot", saved).await;

    redis.cli(&["del", &key]);
    until("a snapshot after an eviction", saved).await;

    redis.cli(&["set", &key, "older"]);
    assert_eq!(redis.cli(&["hset", &key.replace("snap:", "room:"), "snap", "1"]).trim(), "0");
    until("a snapshot after a failover to a replica that lagged", saved).await;
}
