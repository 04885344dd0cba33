//! What a room and its creator decide about the players who find it.

use serde_json::{Value, json};
use test_support::{manual::snippet, player::Player, process::Cluster, wait::until};

use crate::fixture::{Guest, PROBE, in_memory, new_room};

async fn join(cluster: &Cluster, input: &Value) -> (Player, Value) {
    let mut player = Player::connect(&cluster.any().gateway).await.expect("a connection");
    let room_id = player.call("JoinRoom", input.clone()).await.expect("a seat")["roomId"].take();
    let info = player.call("GetRoomInfo", json!({ "roomId": room_id })).await.expect("the room");
    (player, info)
}

#[tokio::test]
async fn room_that_sets_its_title_is_still_found_by_its_creators_attributes() {
    let cluster = in_memory("export default { onJoin: (room) => room.setMetadata({ title: 'Friday' }) }", "").await;
    let input = json!({ "roomType": "game", "query": { "metadata": { "mode": "teams" } } });
    let (mut ada, first) = join(&cluster, &input).await;
    until("the title", async || {
        let info = ada.call("GetRoomInfo", json!({ "roomId": first["roomId"] })).await.expect("the room");
        (info["metadata"]["title"] == "Friday").then_some(()).ok_or(info.to_string())
    })
    .await;
    let (_bob, second) = join(&cluster, &input).await;
    assert_eq!(second["roomId"], first["roomId"]);
}

#[tokio::test]
async fn set_metadata_replaces_what_earlier_calls_have_set() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let code = "room.setMetadata({ a: 1, b: 2 }); room.setMetadata({ b: null, c: 3, $match: 1 }); room.metadata";
    assert_eq!(ada.run(code).await, json!({ "b": null, "c": 3 }));
}

#[tokio::test]
async fn creator_chooses_the_size_only_if_the_type_allows_it() {
    let input = json!({ "roomType": "game", "options": { "maxPlayers": 2 } });
    for (settings, sizes) in [("creatorsChooseSeats: true", [(2, 1), (2, 2), (2, 1)]), ("", [(8, 1), (8, 2), (8, 3)])] {
        let cluster = in_memory(&format!("export default {{ settings: {{ {settings} }} }}"), "").await;
        let mut players = Vec::new();
        for (seats, count) in sizes {
            let (player, info) = join(&cluster, &input).await;
            assert_eq!((&info["maxPlayers"], &info["playerCount"]), (&json!(seats), &json!(count)), "{settings}");
            players.push(player);
        }
    }
}

#[tokio::test]
async fn the_manuals_queue_makes_two_teams_of_two() {
    let cluster = in_memory(&snippet("src/guide/matchmaking.md", "Queues", "js"), "").await;
    let refused = Guest::try_join(&cluster, "eve", new_room()).await;
    assert!(refused.is_err_and(|error| error.contains("find a match through the queue")));

    let mut players = Vec::new();
    for _ in 0..4 {
        let mut player = Player::connect(&cluster.any().gateway).await.expect("a connection");
        player.call("FindMatch", json!({ "queue": "game" })).await.expect("a ticket");
        players.push(player);
    }
    for player in &mut players {
        let found = player.message("$match").await.expect("a match");
        let seat = json!({ "roomId": found["roomId"], "reservation": found["reservation"] });
        player.call("JoinRoom", seat).await.expect("a seat");
    }
    let state = players[3].heard("$state").await.expect("the state");
    let mut teams: Vec<_> = state["teams"].as_object().expect("the teams").values().map(Value::as_u64).collect();
    teams.sort_unstable();
    assert_eq!(teams, [0, 0, 1, 1].map(Some));
}
