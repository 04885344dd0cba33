//! Plain WebSocket players on different servers share a room, and stay connected when its owner dies.

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    balancer::Balancer,
    player::{Place, Player},
    process::Cluster,
    wait::until,
};
use tokio::time::timeout;

use crate::relay::{comes_back, saved};

pub(crate) async fn plain(address: &str) -> (Player, Place) {
    let player = Player::connect(address).await.expect("connected");
    let (player, place) = player.join_with(json!({ "roomType": "arena" })).await.expect("a seat");
    assert_eq!(player.redirects, 0);
    (player, place)
}

/// Resends `word` until `listener` receives it, because messages to a dead server are lost.
pub(crate) async fn hear_each_other(speaker: &mut Player, listener: &mut Player, word: usize) {
    until("a word from one to the other", async || {
        speaker.say("word", json!(word)).await.map_err(|error| format!("{error:?}"))?;
        let heard = timeout(Duration::from_millis(100), listener.heard("word")).await;
        let heard = heard.map_err(|_| "silence".to_owned())?.map_err(|error| format!("{error:?}"))?;
        if heard["data"] == word { Ok(()) } else { Err(heard.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relayed_players_survive_repeated_owner_crashes() {
    let mut cluster =
        Cluster::started(3, &["--room", "arena=relay,max_players=9", "--snapshot-interval-ms", "100"]).await;
    let mut players = Vec::new();
    for node in &cluster.nodes {
        players.push(plain(&node.gateway).await);
    }
    let room_id = players[0].1.room_id.clone();
    assert!(players.iter().all(|(_, place)| place.room_id == room_id), "they found each other");
    for word in 0..3 {
        let owner = until("the room's server", async || {
            let rooms = cluster.any().rooms().await?;
            let room = rooms.iter().find(|room| room["roomId"] == room_id.as_str()).ok_or("no room")?;
            let place = cluster.nodes.iter().position(|node| room["serverId"] == node.server_id.as_str());
            place.ok_or_else(|| room.to_string())
        })
        .await;
        let [one, two] = [(owner + 1) % 3, (owner + 2) % 3];
        saved(&cluster.nodes[one], &mut players[one]).await;
        cluster.nodes[owner].kill();
        let [(speaker, _), (listener, _)] = players.get_disjoint_mut([one, two]).expect("two of three");
        hear_each_other(speaker, listener, word).await;
        hear_each_other(listener, speaker, word).await;
        cluster.start().await;
        players[owner] = plain(&cluster.nodes[owner].gateway).await;
        assert_eq!(players[owner].1.room_id, room_id);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn players_behind_a_balancer_survive_any_crash() {
    let mut cluster =
        Cluster::started(3, &["--room", "arena=relay,max_players=9", "--snapshot-interval-ms", "100"]).await;
    let balancer = Balancer::start(cluster.gateways()).await;
    let mut players = [plain(&balancer.address).await, plain(&balancer.address).await, plain(&balancer.address).await];
    assert!(players.iter().all(|(_, place)| place.room_id == players[0].1.room_id), "they found each other");
    for dying in 0..3 {
        saved(&cluster.nodes[dying], &mut players[0]).await;
        cluster.nodes[dying].kill();
        for (player, place) in &mut players {
            // A player whose gateway died reconnects through the balancer.
            if player.call("ListRooms", json!({})).await.is_err() {
                *player = comes_back(&balancer.address, place).await;
            }
        }
        for [speaker, listener] in [[0, 1], [1, 2], [2, 0]] {
            let [speaker, listener] = players.get_disjoint_mut([speaker, listener]).expect("two of three");
            hear_each_other(&mut speaker.0, &mut listener.0, dying).await;
        }
        cluster.start().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_learns_of_a_message_that_a_stalled_relay_dropped() {
    // The stall outlasts the relay's idle timeout, but no lease and no ping.
    let flags = ["--room", "arena=relay,max_players=9", "--lease-ms", "60000", "--ping-interval-ms", "60000"];
    let cluster = Cluster::started(3, &flags).await;
    let [owner, stalled, running] = &cluster.nodes[..] else { unreachable!() };
    let (mut listener, place) = plain(&owner.gateway).await;
    assert_eq!(owner.runs(&place.room_id).await, Ok(true));
    let (mut at_stalled, mut at_running) = (plain(&stalled.gateway).await.0, plain(&running.gateway).await.0);
    let uncertain = |message_type| json!({ "messages": [{ "type": message_type, "data": 7 }] });

    owner.signal(Signal::SIGSTOP);
    stalled.signal(Signal::SIGSTOP);
    at_stalled.say("sell", json!(7)).await.expect("a connection");
    at_running.say("buy", json!(7)).await.expect("a connection");
    assert_eq!(at_running.message("$uncertain").await.expect("a report"), uncertain("buy"));
    owner.signal(Signal::SIGCONT);
    stalled.signal(Signal::SIGCONT);

    // A gateway that has stalled too reads the message before or after it notices the timeout.
    tokio::select! {
        heard = listener.heard("sell") => assert_eq!(heard.expect("the message or a report")["data"], 7),
        told = at_stalled.message("$uncertain") => assert_eq!(told.expect("the message or a report"), uncertain("sell")),
    }
    at_running.say("again", json!(8)).await.expect("its socket stays open");
    tokio::select! {
        heard = listener.heard("again") => assert_eq!(heard.expect("the relay works again")["data"], 8),
        told = at_running.message("$uncertain") => panic!("{told:?}"),
    }
}
