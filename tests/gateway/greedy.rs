//! Players that want more than their share, and what a refusal tells them.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use futures_util::SinkExt;
use roomraft::{
    adapter::MemoryAdapter,
    gateway::{AuthError, Authenticator, GatewayConfig, User},
    model::PlayerId,
    room::{Player as InRoom, RoomConfig, RoomContext, RoomError, RoomHooks},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{player::Player, wait::until};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::{
    Message,
    protocol::{CloseFrame, frame::coding::CloseCode},
};

use super::{
    cluster::{RELAY, address, alone, builder, limited, run},
    raw::{Ending, Raw, code},
};

/// Lists in lists, so many deep.
fn nested(depth: usize) -> String {
    format!("{}{}", "[".repeat(depth), "]".repeat(depth))
}

#[tokio::test]
async fn data_that_could_not_be_read_back_from_a_snapshot_is_refused_with_the_limit() {
    let server = alone().await;
    let mut raw = Raw::to(&server).await;
    let join = |depth| format!(r#"[0,1,"JoinRoom",{{"roomType":"{RELAY}","playerData":{}}}]"#, nested(depth));
    for depth in [70, 125, 100_000] {
        raw.send(Message::text(join(depth))).await;
        let refused = raw.packet().await;
        assert_eq!(code(&refused), "INVALID_REQUEST");
        assert!(refused[3].as_str().expect("words").contains("at most 64"), "{refused}");
    }
    raw.send(Message::text(join(60))).await;
    assert_eq!(raw.packet().await[0], json!(1));
    let room = server.manager().rooms().remove(0);
    server.manager().save_snapshot(room.id()).await.expect("it can be saved");
}

/// With such a key, `serde_json` reads the text behind it as JSON of its own, past all limits.
#[tokio::test]
async fn no_message_gets_past_the_limits_by_a_key_of_the_json_reader() {
    let server = alone().await;
    let mut raw = Raw::to(&server).await;
    let hidden = json!({ "$serde_json::private::RawValue": nested(127) });
    for input in [
        json!({ "roomType": RELAY, "playerData": hidden }),
        json!({ "roomType": RELAY, "query": { "metadata": { "map": hidden } } }),
        json!({ "roomType": RELAY, "playerData": { "$": 1, "$serde_json::private::RawValue": "[" } }),
    ] {
        let refused = raw.call("JoinRoom", input).await;
        assert_eq!(code(&refused), "INVALID_REQUEST", "{refused}");
    }
    assert_eq!(server.manager().rooms().len(), 0);
}

#[tokio::test]
async fn a_message_to_the_room_that_is_nested_too_deep_is_told_so() {
    let server = alone().await;
    let (mut ann, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    ann.send_text(&format!(r#"[3,"RoomMessage",{{"type":"a","data":{}}}]"#, nested(100))).await.expect("sent");
    let told = ann.heard("$error").await.expect("word of it");
    assert!(told["message"].as_str().expect("words").contains("at most 64"), "{told}");
}

#[tokio::test]
async fn a_message_of_very_many_values_is_refused_before_it_is_built() {
    let server = alone().await;
    let mut raw = Raw::to(&server).await;
    let many = vec![r#"{"":0}"#; 100_000].join(",");
    raw.send(Message::text(format!(r#"[0,1,"JoinRoom",{{"roomType":"{RELAY}","playerData":[{many}]}}]"#))).await;
    let refused = raw.packet().await;
    assert_eq!(code(&refused), "INVALID_REQUEST");
    assert!(refused[3].as_str().expect("words").contains("values"), "{refused}");
}

#[tokio::test]
async fn player_data_and_options_that_are_too_large_are_refused_with_the_limit() {
    let server = alone().await;
    let mut raw = Raw::to(&server).await;
    for (field, limit) in [("playerData", "16384"), ("options", "16384")] {
        let refused = raw.call("JoinRoom", json!({ "roomType": RELAY, field: "x".repeat(600_000) })).await;
        assert_eq!(code(&refused), "INVALID_REQUEST");
        let words = refused[3].as_str().expect("words");
        assert!(words.contains(field) && words.contains(limit), "{refused}");
    }
    assert!(server.manager().rooms().is_empty());
}

/// A login whose answers are large; it counts them.
#[derive(Debug, Clone, Default)]
struct Talkative(Arc<AtomicUsize>);

#[async_trait]
impl Authenticator for Talkative {
    async fn authenticate(&self, _token: &str) -> Result<User, AuthError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(User { player_id: PlayerId::new("ann").expect("a name"), profile: Value::from("x".repeat(1 << 20)) })
    }
}

#[tokio::test]
async fn whoever_reads_no_answers_gets_no_more_and_is_dropped_in_the_middle_of_one() {
    let login = Talkative::default();
    let config = GatewayConfig { ping_interval: Duration::from_millis(200), ..GatewayConfig::default() };
    let server = run(builder(MemoryAdapter::default(), "alone").authentication(login.clone()).gateway(config)).await;
    let mut greedy = Raw::to(&server).await;
    let call = Message::text(r#"[0,1,"Authenticate",{"token":""}]"#);
    for _ in 0..300 {
        greedy.socket.feed(call.clone()).await.expect("fed");
    }
    greedy.socket.flush().await.expect("sent");
    until("it to be dropped", async || match server.connections() {
        0 => Ok(()),
        open => Err((open, login.0.load(Ordering::Relaxed))),
    })
    .await;
    let answered = login.0.load(Ordering::Relaxed);
    // What the system's own buffers of the connection take is out of the server's hands.
    assert!(answered < 50, "{answered} answers of 1 MiB were made for a player that read none");
}

/// A room that never comes to an end with a message.
struct Stuck;

#[async_trait]
impl RoomHooks for Stuck {
    async fn on_message(&mut self, _: &mut RoomContext, _: &InRoom, _: &str, _: Value) -> Result<(), RoomError> {
        std::future::pending().await
    }
}

/// A player in a room that handles nothing.
pub(crate) async fn in_stuck_room(server: &Server) -> Raw {
    server.define("stuck", RoomConfig::default(), || Stuck).expect("a valid type");
    let mut raw = Raw::to(server).await;
    until("the type to be known", async || match raw.call("JoinRoom", json!({ "roomType": "stuck" })).await {
        joined if joined[0] == json!(1) => Ok(()),
        refused => Err(refused),
    })
    .await;
    raw
}

#[tokio::test]
async fn a_player_that_is_not_read_while_its_room_is_busy_hears_that_the_server_lives() {
    let server = alone().await;
    let mut raw = in_stuck_room(&server).await;
    for _ in 0..2 {
        raw.say(json!([3, "RoomMessage", { "type": "a", "data": "x".repeat(600_000) }])).await;
    }
    for _ in 0..2 {
        assert_eq!(raw.packet().await, json!([3, "$busy", {}]));
    }
}

#[tokio::test]
async fn a_busy_room_does_not_pile_up_what_one_player_sends() {
    let server = alone().await;
    let mut raw = in_stuck_room(&server).await;
    let large = Message::text(json!([3, "RoomMessage", { "type": "a", "data": "x".repeat(1_000_000) }]).to_string());
    let mut taken = 0;
    while taken < 200 && timeout(Duration::from_secs(2), raw.socket.send(large.clone())).await.is_ok() {
        taken += 1;
    }
    // Some fit into the system's own buffers of the connection.
    assert!(taken < 50, "{taken} MB were taken from a player whose room handles nothing");
}

#[tokio::test]
async fn an_orderly_close_is_answered_with_its_code() {
    let server = alone().await;
    for joined in [false, true] {
        let mut raw = Raw::to(&server).await;
        if joined {
            raw.call("JoinRoom", json!({ "roomType": RELAY })).await;
        }
        let frame = CloseFrame { code: CloseCode::Normal, reason: "bye".into() };
        raw.send(Message::Close(Some(frame))).await;
        assert_eq!(raw.ending().await, Ending::Code(1000), "joined: {joined}");
    }
}

#[tokio::test]
async fn a_player_cannot_speak_in_the_servers_name() {
    let server = alone().await;
    let (mut ann, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    let (mut bob, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    for forged in ["$left", "$state", "$error", "$anything"] {
        ann.say(forged, json!({ "roomId": "none" })).await.expect("sent");
        let told = ann.heard("$error").await.expect("word of it");
        assert!(told["message"].as_str().expect("words").contains(forged), "{told}");
    }
    ann.say("wave", json!(1)).await.expect("sent");
    bob.heard("$state").await.expect("the state at the beginning");
    let (_, next) = bob.next_message().await.expect("the wave");
    assert_eq!(next["type"], json!("wave"), "nothing came before it");
}

#[tokio::test]
async fn a_room_message_may_still_be_as_large_as_any() {
    let server = limited(GatewayConfig::default()).await;
    let (mut ann, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    let (mut bob, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    let large = "x".repeat(1_000_000);
    ann.say("map", json!(large)).await.expect("sent");
    assert_eq!(bob.heard("map").await.expect("heard")["data"], json!(large));
}
