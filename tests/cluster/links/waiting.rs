//! Who is sent to another server, and who is left to wait.

use std::time::{Duration, Instant};

use roomraft::client::SeatEvent;
use serde_json::json;
use test_support::{
    player::Player,
    queues::Seeker,
    steady_player::{SteadyPlayer, open_room},
    wait::{DEADLINE, until},
};

use super::{named_links, place_queue, started};

const ROOMS: [&str; 4] =
    ["--room", "arena=relay,reconnect_grace_ms=30000,snapshot_interval_ms=100", "--room", "duel=sync,match_size=2"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cut_from_the_queue_keeps_a_party_whole_and_a_seated_player_connected() {
    let (cluster, network) = started(&ROOMS).await;
    let leader = cluster.leader().await;
    let [third, owner, gateway] = [0, 1, 2].map(|offset| &cluster.nodes[(leader + offset) % 3]);
    place_queue(&cluster, "duel", owner).await;
    let ticket = |code| json!({ "queue": "duel", "party": { "code": code, "size": 2 } });
    let (mut seated, _) = open_room(gateway).await;
    seated.call("FindMatch", ticket("in a lobby")).await.expect("a ticket");
    let mut first = Seeker::enter(&gateway.gateway, None, ticket("friends")).await.expect("a ticket");
    first.progress(|progress| progress["resume"].is_string()).await;

    network.cut(&gateway.listen, &owner.listen);
    assert!(first.player.ended(DEADLINE).await);
    let mut late = Seeker::enter(&gateway.gateway, None, ticket("friends")).await.expect("an answer");
    assert!(late.player.ended(DEADLINE).await);
    let second = Seeker::enter(&third.gateway, None, ticket("friends")).await.expect("a ticket");
    let ((_first, one), (_second, other)) = tokio::join!(first.resume(&third.gateway).await.play(), second.play());
    assert_eq!(one.room_id, other.room_id);

    seated.say("$set", json!({ "key": "number", "value": 1 })).await.expect("a connection");
    while seated.heard("$state").await.expect("its room")["number"] != 1 {}
}

/// Its dials fail for longer than a cut link needs to be noticed and reported.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_server_with_a_long_lease_is_not_taken_for_a_cut_link() {
    let (mut cluster, _network) = started(&[&ROOMS[..], &["--lease-ms", "16000"]].concat()).await;
    let gateway = cluster.leader().await;
    let owner = (gateway + 1) % 3;
    place_queue(&cluster, "duel", &cluster.nodes[owner]).await;
    let [relayed] = SteadyPlayer::in_new_room(&cluster, owner, [gateway]).await;
    let (_host, room_id) = open_room(&cluster.nodes[owner]).await;

    cluster.nodes[owner].kill();
    let killed = Instant::now();
    let gateway = &cluster.nodes[gateway];
    let enter = || Seeker::enter(&gateway.gateway, None, json!({ "queue": "duel" }));
    let first = enter().await.expect("a ticket");
    let mut late = Player::connect(&gateway.gateway).await.expect("a connection");
    let answer = late.call("JoinRoom", json!({ "roomId": room_id, "reservations": true })).await;
    assert_eq!(answer.expect_err("no redirect").code(), "UNAVAILABLE");
    until("the end of its lease", async || {
        assert_eq!(named_links(gateway).await?, "");
        let servers = gateway.status().await?["servers"].as_array().map_or(0, Vec::len);
        if servers == 2 { Ok(()) } else { Err(format!("{servers} servers")) }
    })
    .await;

    assert!(killed.elapsed() > Duration::from_secs(12));
    tokio::join!(first.play(), enter().await.expect("a ticket").play());
    relayed.plays_after(Instant::now()).await;
    let closes = relayed.interruptions();
    assert!(closes.iter().filter(|event| matches!(event, SeatEvent::Reconnecting(_))).count() <= 1, "{closes:?}");
}
