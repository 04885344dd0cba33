//! What a connection gets when it takes a seat again, as packets.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use test_support::{
    player::Player,
    process::Cluster,
    wait::{DEADLINE, until},
};

use super::{move_room, post_nodes};
use crate::fixture::{Guest, MEMORY, new_room, nodes};

const EMITTER: &str = r#"export default {
    settings: { spectators: 1 },
    inputs: {
        emit: (room, player, { type }) => room.broadcast(type),
        bug() { for (;;) {} },
        end: (room) => room.dispose("over"),
        connected: (room) => room.players.filter((player) => player.connected).length,
    },
}"#;

async fn start(rooms: &str) -> (Cluster, Guest) {
    let mut cluster = nodes(1, EMITTER, "", &MEMORY);
    cluster.nodes[0].set_variable("ROOMRAFT_ROOM", rooms);
    cluster.start().await;
    let host = Guest::join(&cluster, "host", new_room()).await;
    (cluster, host)
}

/// Returns the connection and the response.
async fn enter(cluster: &Cluster, call: &str, input: Value) -> (Player, Value) {
    let mut player = Player::connect(&cluster.any().gateway).await.expect("a connection");
    let response = player.call(call, input).await.expect("a seat");
    (player, response)
}

async fn join(cluster: &Cluster, host: &Guest) -> (Player, Value) {
    let (player, mut response) = enter(cluster, "JoinRoom", json!({ "roomId": host.seat.room_id })).await;
    (player, response["sessionToken"].take())
}

async fn recent(cluster: &Cluster, call: &str, input: Value) -> Value {
    enter(cluster, call, input).await.0.message("$recent").await.expect("$recent")
}

async fn emit(host: &Guest, message_type: &str) {
    host.ask("emit", json!({ "type": message_type, "to": "all" })).await.expect("an answer");
}

async fn disconnect(player: Player, host: &Guest) {
    player.cut();
    until("the disconnect", async || {
        let connected = host.ask("connected", Value::Null).await?;
        if connected == 1 { Ok(()) } else { Err(connected.to_string()) }
    })
    .await;
}

fn types(recent: &Value) -> Vec<&str> {
    recent["messages"].as_array().expect("a list").iter().filter_map(|message| message["type"].as_str()).collect()
}

#[tokio::test]
async fn all_types_are_kept_unless_a_list_narrows_them() {
    for (rooms, kept) in [
        ("game=game.js", &["shot", "peer", "chat"][..]),
        ("game=game.js,reliable_messages=chat", &["chat"]),
        ("game=sync", &["shot", "chat"]),
        ("game=sync,reliable_messages=move+chat", &["chat"]),
    ] {
        let (cluster, host) = start(rooms).await;
        let (_ada, token) = join(&cluster, &host).await;
        for message_type in ["shot", "peer", "chat"] {
            emit(&host, message_type).await;
        }
        let recent = recent(&cluster, "ReconnectRoom", json!({ "sessionToken": token, "remembers": true })).await;
        assert_eq!(types(&recent), kept, "{rooms}");
    }
}

#[tokio::test]
async fn new_client_gets_only_what_no_connection_has_had() {
    for (rooms, counts, expected) in [
        ("game=game.js", true, &["later"][..]),
        ("game=game.js", false, &["later"]),
        ("game=game.js,reliable_messages=reward+later", true, &["later"]),
        // As a client of 0.1.11 expects.
        ("game=game.js,reliable_messages=reward+later", false, &["reward", "later"]),
    ] {
        let (cluster, host) = start(rooms).await;
        let (ada, token) = join(&cluster, &host).await;
        emit(&host, "reward").await;
        disconnect(ada, &host).await;
        emit(&host, "later").await;
        for remembers in [false, true] {
            let input = json!({ "sessionToken": token, "counts": counts, "remembers": remembers });
            let recent = recent(&cluster, "ReconnectRoom", input).await;
            assert_eq!(types(&recent), expected, "{rooms}");
            assert_eq!(recent["dropped"]["n"] == 1, expected.len() == 1, "{recent}");
        }
    }
}

#[tokio::test]
async fn ending_repeats_nothing_to_a_new_client() {
    let (cluster, mut host) = start("game=game.js").await;
    let (ada, token) = join(&cluster, &host).await;
    emit(&host, "reward").await;
    disconnect(ada, &host).await;
    emit(&host, "result").await;
    host.client.send("end", Value::Null).await.expect("sent");
    host.heard("$left").await;
    for (remembers, expected) in [(true, &["reward", "result"][..]), (false, &["result"])] {
        let recent = recent(&cluster, "ReconnectRoom", json!({ "sessionToken": token, "remembers": remembers })).await;
        assert_eq!((types(&recent).as_slice(), recent["dropped"].is_null()), (expected, remembers));
    }
}

#[tokio::test]
async fn send_that_has_restarted_its_room_counts_as_handled() {
    let (cluster, host) = start("game=game.js").await;
    let (mut ada, token) = join(&cluster, &host).await;
    ada.send_text(r#"[3,"RoomMessage",{"type":"bug"},7]"#).await.expect("sent");
    until("the restart", async || cluster.any().log().contains("charged").then_some(()).ok_or("no panic yet")).await;
    emit(&host, "after the restart").await;
    let input = json!({ "sessionToken": token, "counts": true, "remembers": true, "lastSend": 8 });
    assert_eq!(enter(&cluster, "ReconnectRoom", input).await.1["handled"], 7);
}

#[tokio::test]
async fn relay_counts_its_messages() {
    let (cluster, host) = start("game=relay").await;
    let (mut ada, token) = join(&cluster, &host).await;
    for message_type in ["one", "$set", "two"] {
        host.client.send(message_type, json!({ "key": "a", "value": 1 })).await.expect("sent");
    }
    ada.heard("two").await.expect("the last message");
    let expected = json!({ "binary": 0, "plain": 2, "messages": [] });
    let returning = json!({ "sessionToken": token, "counts": true, "remembers": true });
    assert_eq!(recent(&cluster, "ReconnectRoom", returning).await, expected);
}

#[tokio::test]
async fn spectator_learns_the_id_of_the_last_broadcast() {
    let (cluster, host) = start("game=game.js").await;
    emit(&host, "one").await;
    emit(&host, "two").await;
    let watching = json!({ "roomId": host.seat.room_id, "watch": true, "counts": true });
    let recent = recent(&cluster, "JoinRoom", watching).await;
    assert_eq!((&recent["dropped"]["n"], types(&recent).len()), (&json!(2), 0));
}

#[tokio::test]
async fn late_gateway_does_not_take_the_seat_from_a_client_that_is_back() {
    let mut cluster = post_nodes(3, &[]);
    cluster.start().await;
    let late = cluster.follower().await;
    let owner = &cluster.nodes[(late + 1) % 3];
    let mut silent = Player::connect(&cluster.nodes[late].gateway).await.expect("a connection");
    let join = json!({ "roomType": "game", "roomKey": "table", "playerData": { "name": "Ada" } });
    let seat = silent.call("JoinRoom", join.clone()).await.expect("a seat");
    move_room(&cluster, &seat["roomId"].as_str().expect("an id").parse().expect("an id"), (late + 1) % 3).await;
    silent.say("post", json!({ "id": "moved", "saves": true })).await.expect("sent");
    while silent.heard("post").await.expect("a post")["id"] != "moved" {}
    let mut other = Player::connect(&owner.gateway).await.expect("a connection");
    other.call("JoinRoom", join).await.expect("a seat");

    cluster.nodes[late].signal(Signal::SIGSTOP);
    other.say("panic", Value::Null).await.expect("sent");
    other.message("$restored").await.expect("the restart");
    let mut back = Player::connect(&owner.gateway).await.expect("a connection");
    back.call("ReconnectRoom", json!({ "sessionToken": seat["sessionToken"] })).await.expect("its seat");
    cluster.nodes[late].signal(Signal::SIGCONT);

    // Both answer pings meanwhile.
    tokio::select! {
        is_closed = silent.ended(DEADLINE) => assert!(is_closed),
        left = back.heard("$left") => panic!("the seat is lost: {left:?}"),
    }
    back.say("post", json!({ "id": "still here" })).await.expect("sent");
    while back.heard("post").await.expect("a post")["id"] != "still here" {}
}
