//! Redis' clock runs on during an outage, but the seats of absent players are kept.

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{player::Player, redis::RedisServer, wait::until};

use crate::nodes::started;

/// The least time to return to a room that has moved.
const GRACE: Duration = Duration::from_secs(15);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn seats_outlast_an_outage_longer_than_their_grace() {
    let redis = RedisServer::start(&[]);
    let settings = ["--server-ttl-ms", "2000", "--room", "arena=relay,max_players=1,reconnect_grace_ms=15000"];
    let mut cluster = started(2, &[redis.url()], &settings).await;
    let (_passive, moved) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("a seat");
    assert_eq!(cluster.nodes[0].runs(&moved.room_id).await, Ok(true));
    cluster.nodes[0].signal(Signal::SIGTERM);
    assert!(cluster.nodes[0].exit().await.success());
    let node = &cluster.nodes[1];
    let (player, stayed) = Player::join(&node.gateway, "arena").await.expect("a seat");
    player.cut();
    let seats = redis.cli(&["keys", &format!("*seats:{}", moved.room_id)]);
    redis.wait_for(&["hvals", seats.trim()], "j|0|");

    redis.signal(Signal::SIGSTOP);
    tokio::time::sleep(GRACE + Duration::from_secs(1)).await;
    redis.signal(Signal::SIGCONT);

    for place in [moved, stayed] {
        until("its seat", async || {
            let mut back = Player::connect(&node.gateway).await.expect("a connection");
            let answer = back.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await;
            answer.map_err(|error| format!("{error:?}"))
        })
        .await;
    }
}
