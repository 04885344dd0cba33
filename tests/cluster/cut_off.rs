//! What becomes of the players of a server that they reach, and that does not reach the registry.

use std::time::Duration;

use serde_json::json;
use test_support::{player::Player, process::Cluster};

use crate::relay::{comes_back, saved, seated};

const ARGUMENTS: [&str; 6] =
    ["--snapshot-interval-ms", "100", "--redirect", "never", "--room", "arena=relay,max_players=2"];
/// Less than half of the default grace.
const WAIT: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn players_are_disconnected_in_time_if_the_cluster_runs_on() {
    let (mut cluster, network) = Cluster::on_a_network(3, &ARGUMENTS).await;
    cluster.start().await;
    let (cut, other) = (&cluster.nodes[0], &cluster.nodes[1]);
    let mut direct = seated(cut, 1).await;
    saved(other, &mut direct).await;
    let (mut direct, place) = direct;
    let (mut relayed, relayed_place) = Player::join(&other.gateway, "arena").await.expect("a seat");
    let _host = seated(other, 2).await;
    let (mut visitor, elsewhere) = Player::join(&cut.gateway, "arena").await.expect("a seat");
    assert_eq!(relayed_place.room_id, place.room_id);
    assert_eq!((cut.runs(&place.room_id).await, other.runs(&elsewhere.room_id).await), (Ok(true), Ok(true)));

    network.cut_off(&cut.listen);
    tokio::select! {
        has_ended = direct.ended(WAIT) => assert!(has_ended),
        _ = visitor.ended(WAIT * 2) => panic!("a player in a room of a healthy server was disconnected"),
    }

    let mut back = comes_back(&other.gateway, &place).await;
    assert_eq!(back.heard("$state").await.expect("the state")["number"], 1);
    // The gateway of a healthy server has followed the room to its new owner.
    relayed.say("$set", json!({ "key": "number", "value": 2 })).await.expect("a connection");
    while back.heard("$state").await.expect("the relayed player's write")["number"] != 2 {}
    visitor.say("$set", json!({ "key": "number", "value": 3 })).await.expect("a connection");
    while visitor.heard("$state").await.expect("an acknowledged write")["number"] != 3 {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn players_stay_connected_during_an_outage() {
    let (mut cluster, network) = Cluster::on_a_network(3, &ARGUMENTS).await;
    cluster.start().await;
    let (mut player, _) = seated(&cluster.nodes[0], 1).await;
    for node in &cluster.nodes {
        network.cut_off(&node.listen);
    }
    assert!(!player.ended(WAIT).await);
}
