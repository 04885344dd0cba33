//! Relaying for clients without redirect support, on nodes that share a Redis.

use std::time::Duration;

use serde_json::json;
use test_support::{player::Player, redis::RedisServer, snapshots::until_saved, wait::until};
use tokio::time::timeout;

use crate::nodes::{started, write};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn relayed_players_stay_connected_across_failover() {
    let redis = RedisServer::start(&[]);
    let arguments = ["--room", "arena=relay", "--server-ttl-ms", "1200", "--snapshot-interval-ms", "100"];
    let mut cluster = started(3, &[redis.url()], &arguments).await;
    let mut players = Vec::new();
    for node in &cluster.nodes {
        let player = Player::connect(&node.gateway).await.expect("connected");
        let (player, place) = player.join_with(json!({ "roomType": "arena" })).await.expect("a seat");
        assert_eq!(player.redirects, 0, "it would not have followed");
        players.push((player, place.room_id));
    }
    assert!(players.iter().all(|(_, room_id)| *room_id == players[0].1), "they found each other");
    let [(ann, room_id), (bob, _), (cleo, _)] = &mut players[..] else { panic!("three players") };
    write(bob, "score", &json!(7)).await.expect("acknowledged by a room elsewhere");
    ann.say("hi", json!(1)).await.expect("connected");
    assert_eq!(cleo.heard("hi").await.expect("a message")["data"], 1);

    until_saved(&cluster, room_id, 3, |state| state["score"] == 7).await;
    // The first node owns the room, because the first player connected to it.
    cluster.nodes[0].kill();
    until("a word from one survivor to the other", async || {
        bob.say("still", json!("here")).await.map_err(|error| format!("{error:?}"))?;
        let heard = timeout(Duration::from_millis(100), cleo.heard("still")).await;
        heard.map_err(|_| "silence".to_owned())?.map_err(|error| format!("{error:?}"))
    })
    .await;
}
