//! Runs `examples/embed.rs` on the memory and Redis backends.

use serde_json::json;
use test_support::redis::RedisServer;

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/embed.rs"]
mod example;

#[tokio::test]
#[cfg_attr(not(feature = "internals"), ignore = "starts nodes: add --all-features")]
async fn an_embedded_room_outlives_its_servers_on_the_in_memory_backend() {
    assert_eq!(example::run(None).await.expect("every step works"), json!({ "count": 2 }));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn an_embedded_room_outlives_its_servers_on_redis() {
    let redis = RedisServer::start(&[]);
    assert_eq!(example::run(Some(&redis.url())).await.expect("every step works"), json!({ "count": 2 }));
}
