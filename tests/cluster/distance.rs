//! Three nodes that are 150 ms apart, both for consensus and for relayed players.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use test_support::{
    player::{Place, Player},
    process::{Cluster, Node},
    wait::until,
};
use tokio::task::block_in_place;

use crate::{
    one_address::{hear_each_other, plain},
    relay::{comes_back, saved},
};

const ROUND_TRIP: Duration = Duration::from_millis(150);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_fails_over_between_distant_nodes() {
    let arguments = ["--room", "arena=relay", "--strategy", "latency", "--snapshot-interval-ms", "100"];
    let (mut cluster, _network) = Cluster::far_apart(3, ROUND_TRIP, &arguments).await;
    cluster.start().await;
    let leader = cluster.leader().await;
    let [dying, one, two] = [0, 1, 2].map(|offset| &cluster.nodes[(leader + offset) % 3]);
    let mut host = plain(&dying.gateway).await;
    assert_eq!(dying.rooms().await.expect("the rooms")[0]["serverId"], dying.server_id.as_str());
    let (mut first, mut second) = (guest(one, &host.1).await, guest(two, &host.1).await);
    hear_each_other(&mut first, &mut second, 0).await;
    saved(dying, &mut host).await;

    cluster.nodes[leader].kill();
    hear_each_other(&mut second, &mut first, 1).await;
    let mut returned = comes_back(&cluster.any().gateway, &host.1).await;
    hear_each_other(&mut returned, &mut second, 2).await;
}

async fn guest(node: &Node, place: &Place) -> Player {
    let player = Player::connect(&node.gateway).await.expect("connected");
    player.join_with(json!({ "roomId": place.room_id })).await.expect("a seat").0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn short_lease_warning_appears_in_log_and_readyz() {
    const WARNING: &str = "--lease-ms 500 is too short for a round trip of ";
    let (mut cluster, _network) = Cluster::far_apart(3, ROUND_TRIP, &["--lease-ms", "500"]).await;
    cluster.nodes.iter_mut().for_each(Node::start);
    let node = &cluster.nodes[cluster.follower().await];
    until("the warning", async || {
        let request = ureq::get(format!("http://{}/readyz", node.ops)).config().http_status_as_error(false).build();
        let body = block_in_place(|| request.call()?.body_mut().read_to_string()).map_err(|error| error.to_string())?;
        if body.contains(WARNING) && node.log().contains(WARNING) { Ok(()) } else { Err(body) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn player_who_loses_the_race_for_the_last_seat_gets_another_room() {
    let (mut cluster, _network) = Cluster::far_apart(3, ROUND_TRIP, &["--room", "arena=relay,max_players=2"]).await;
    cluster.start().await;
    let (_host, place) = plain(&cluster.any().gateway).await;
    let owner = cluster.any().rooms().await.expect("the rooms")[0]["serverId"].clone();
    let others = cluster.nodes.iter().filter(|node| owner != node.server_id.as_str());
    let players = join_all(others.map(|node| plain(&node.gateway))).await;
    assert_eq!(players.iter().filter(|(_, seat)| seat.room_id == place.room_id).count(), 1);
}
