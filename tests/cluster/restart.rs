//! Recovery after all processes are killed at once.

use serde_json::{Value, json};
use test_support::{player::Player, ports::free_address, process::Cluster, wait::until};

use crate::relay::{comes_back, saved, seated};

fn last_applied(status: &Value) -> u64 {
    status["last_applied"].as_u64().unwrap_or_default()
}

/// Kills all nodes at once.
fn kill_all(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.kill();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_restart_keeps_cluster_id_and_saved_state() {
    // Snapshots every 100 ms, so that the room's state is saved before everything dies.
    let mut cluster =
        Cluster::started(3, &["--snapshot-interval-ms", "100", "--room", "relay=relay,reconnect_grace_ms=60000"]).await;
    let mut seat = Player::join(&cluster.nodes[0].gateway, "relay").await.expect("a seat");
    seat.0.say("$set", json!({ "key": "gold", "value": 12 })).await.expect("a connection");
    saved(cluster.any(), &mut seat).await;
    let (_player, place) = seat;
    let before = cluster.any().status().await.expect("status");
    kill_all(&mut cluster);
    cluster.start().await;

    until("the same cluster, no further back", || async {
        let after = cluster.any().status().await?;
        let same = after["cluster_id"] == before["cluster_id"] && last_applied(&after) >= last_applied(&before);
        if same { Ok(()) } else { Err(format!("{before} then {after}")) }
    })
    .await;
    let owner = until("the room, live again", || async {
        let rooms = cluster.any().rooms().await?;
        let room = rooms.iter().find(|room| room["roomId"] == place.room_id.as_str());
        match room {
            Some(room) if room["state"] == "live" => Ok(room["serverAddress"].as_str().unwrap_or_default().to_owned()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let mut again = Player::connect(&owner).await.expect("the owner");
    let input = json!({ "sessionToken": place.session_token });
    let answer = again.call("ReconnectRoom", input).await.expect("its seat outlived every process");
    assert_eq!(answer["playerId"], place.player_id.as_str());
    assert_eq!(again.heard("$state").await.expect("the state")["gold"], 12);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_member_waits_for_a_quorum() {
    let mut cluster = Cluster::started(3, &[]).await;
    kill_all(&mut cluster);
    let [first, second, _] = &mut cluster.nodes[..] else { panic!("three nodes") };
    first.start();
    until("word that it waits", || async {
        let log = first.log();
        if log.contains("waiting for a majority") { Ok(()) } else { Err(log) }
    })
    .await;
    second.start();
    first.ready().await;
    second.ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_that_the_others_cannot_reach_names_its_advertised_address() {
    let mut cluster = Cluster::started(3, &[]).await;
    let follower = cluster.follower().await;
    let moved = &mut cluster.nodes[follower];
    moved.kill();
    let stale = std::mem::replace(&mut moved.listen, free_address().to_string());
    moved.set_variable("ROOMRAFT_ADVERTISE", &stale);
    moved.start();
    until("the address in its log", async || {
        let log = moved.log();
        if log.contains(&format!("reach this node at {stale} (--advertise")) { Ok(()) } else { Err(log) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_restart_leaves_no_orphaned_rooms() {
    let mut cluster =
        Cluster::started(3, &["--snapshot-interval-ms", "0", "--room", "arena=relay,max_players=1"]).await;
    let mut players = Vec::new();
    for n in 0..30 {
        players.push(Player::join(&cluster.nodes[n % 3].gateway, "arena").await.expect("a room each"));
    }
    kill_all(&mut cluster);
    cluster.start().await;
    until("no room in the name of a server that does not run it", || async {
        let rooms = cluster.any().rooms().await?;
        let settled = |room: &Value| matches!(room["state"].as_str(), Some("live" | "parked"));
        if rooms.iter().all(settled) { Ok(()) } else { Err(format!("{rooms:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_restart_restores_saved_rooms_and_players() {
    let room = "arena=relay,max_players=2,reconnect_grace_ms=600000";
    let mut cluster = Cluster::started(3, &["--snapshot-interval-ms", "100", "--room", room]).await;
    let mut players = Vec::new();
    for number in 0..12 {
        // Each room gets two players. The second player overwrites the number that the first stored in the state.
        players.push(seated(&cluster.nodes[number / 2 % 3], number).await);
    }
    for (number, seat) in players.iter_mut().enumerate() {
        if number % 2 == 1 {
            saved(cluster.any(), seat).await;
        }
    }
    kill_all(&mut cluster);
    cluster.start().await;

    for (number, (_, place)) in players.iter().enumerate() {
        let mut player = comes_back(&cluster.nodes[(number + 1) % 3].gateway, place).await;
        let state = player.heard("$state").await.expect("the state");
        assert_eq!(state["number"], number | 1, "the state of {} as it was saved", place.room_id);
        drop(player);
    }
    let rooms = cluster.any().rooms().await.expect("the rooms");
    assert_eq!(rooms.len(), 6, "no room more and none less: {rooms:?}");
    assert!(rooms.iter().all(|room| room["state"] == "live" && room["seatCount"] == 2), "{rooms:?}");
}
