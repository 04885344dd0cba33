//! A view is built again only if a hook has run, the viewers have changed, or it has failed.

use serde_json::{Value, json};
use test_support::{player::Player, process::Cluster};

use crate::fixture::{Guest, in_memory, new_room};

/// Its views read what is outside the state, as one with `Date.now()` does.
const COUNTING: &str = "let views = 0, failures = 0, players = []
export default {
  settings: { spectators: 1 },
  onJoin(room) { players = room.players },
  inputs: {
    save(room) { room.save(); return views },
    failOnce(room) { room.save(); failures = 1 },
  },
  view: () => ({ views: ++views, connected: players.map((player) => player.connected) }),
  viewFor() { if (failures === 1) throw new Error(`failure ${failures++}`); return { failures } },
}";

#[tokio::test]
async fn finished_save_builds_no_view() {
    let cluster = in_memory(COUNTING, ",patch_rate=1000").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let views = async || ada.ask("save", Value::Null).await.expect("an answer").as_u64().expect("a count");
    let first = views().await;
    for saves in 1..20 {
        assert_eq!(views().await, first + saves);
    }
}

#[tokio::test]
async fn tick_builds_the_view_of_a_script_without_on_tick() {
    let cluster = in_memory(COUNTING, ",tick_rate=20").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    for _ in 0..5 {
        ada.heard("$state").await;
    }
}

#[tokio::test]
async fn lost_connection_builds_the_view_of_a_script_without_on_disconnect() {
    let cluster = in_memory(COUNTING, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    let bob = join_by_socket(&cluster, json!({ "roomId": ada.seat.room_id })).await;
    while ada.heard("$state").await["connected"] != json!([true, true]) {}
    bob.cut();
    while ada.heard("$state").await["connected"] != json!([true, false]) {}
}

#[tokio::test]
async fn spectator_gets_a_fresh_view_without_a_hook() {
    let cluster = in_memory(COUNTING, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    let before = ada.heard("$state").await["views"].as_u64();
    let mut eve = join_by_socket(&cluster, json!({ "roomId": ada.seat.room_id, "watch": true })).await;
    assert!(eve.heard("$state").await.expect("a state")["views"].as_u64() > before);
}

#[tokio::test]
async fn failed_view_is_tried_again_without_a_hook() {
    let cluster = in_memory(COUNTING, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.ask("failOnce", Value::Null).await.expect("an answer");
    while ada.heard("$own").await["failures"] != 2 {}
}

async fn join_by_socket(cluster: &Cluster, options: Value) -> Player {
    let player = Player::connect(&cluster.any().gateway).await.expect("a connection");
    player.join_with(options).await.expect("a place").0
}
