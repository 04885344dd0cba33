//! Custom authentication, during the handshake or with the `Authenticate` call.

use std::time::Duration;

use async_trait::async_trait;
use roomraft::{
    adapter::MemoryAdapter,
    gateway::{AuthError, AuthRequest, Authenticator, DuplicateJoinPolicy, GatewayConfig, User},
    model::PlayerId,
    room::GroupRequest,
    server::Server,
};
use serde_json::json;
use tokio_tungstenite::tungstenite::{Error, http::StatusCode};

use super::{
    cluster::{RELAY, builder, relay, run},
    raw::{Raw, code},
};

/// Accepts the token `let-in-NAME` as player `NAME`.
#[derive(Debug)]
struct Guard;

fn user(token: &str) -> Result<User, AuthError> {
    let name = token.strip_prefix("let-in-").ok_or_else(|| AuthError("unknown token".to_owned()))?;
    let player_id = PlayerId::new(name).map_err(|error| AuthError(error.to_string()))?;
    Ok(User { player_id, profile: json!({ "name": name }) })
}

#[async_trait]
impl Authenticator for Guard {
    async fn connect(&self, request: &AuthRequest) -> Result<Option<User>, AuthError> {
        if request.header("sec-websocket-key").is_none() {
            return Err(AuthError("no headers are seen".to_owned()));
        }
        request.target.split_once("?token=").map(|(_, token)| user(token)).transpose()
    }

    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        user(token)
    }
}

async fn guarded() -> Server {
    run(builder(MemoryAdapter::default(), "guarded").authentication(Guard)).await
}

#[tokio::test]
async fn join_requires_authentication() {
    let server = guarded().await;
    let mut raw = Raw::to(&server).await;
    assert_eq!(code(&raw.call("JoinRoom", json!({ "roomType": RELAY })).await), "UNAUTHORIZED");
    let wrong = raw.call("Authenticate", json!({ "token": "wrong" })).await;
    assert_eq!(wrong, json!([1, 1, { "success": false, "error": "unknown token" }]));
    assert_eq!(code(&raw.call("JoinRoom", json!({ "roomType": RELAY })).await), "UNAUTHORIZED");
    let known = raw.call("Authenticate", json!({ "token": "let-in-ada" })).await;
    assert_eq!(known, json!([1, 1, { "success": true, "user": { "name": "ada" } }]));
    let joined = raw.call("JoinRoom", json!({ "roomType": RELAY })).await;
    assert_eq!(joined[2]["playerId"], json!("ada"), "{joined}");
}

#[tokio::test]
async fn player_can_authenticate_in_the_handshake() {
    let server = guarded().await;
    let mut raw = Raw::open(&server, "/play?token=let-in-bob").await.expect("let in");
    let joined = raw.call("JoinRoom", json!({ "roomType": RELAY })).await;
    assert_eq!(joined[2]["playerId"], json!("bob"), "{joined}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejoin_through_another_server_replaces_the_seat() {
    let memory = MemoryAdapter::default();
    let start = async |name| run(builder(memory.sibling(), name).relay(relay()).authentication(Guard)).await;
    let (a, b) = (start("a").await, start("b").await);
    let mut before = Raw::open(&a, "/play?token=let-in-ada").await.expect("let in");
    let seat = before.call("JoinRoom", json!({ "roomType": RELAY })).await[2].clone();
    // A reloaded page has no session token, and its old connection may still be open.
    let mut after = Raw::open(&b, "/play?token=let-in-ada").await.expect("let in");
    let again = after.call("JoinRoom", json!({ "roomId": seat["roomId"] })).await;
    assert_eq!((&again[2]["playerId"], &again[2]["roomId"]), (&json!("ada"), &seat["roomId"]), "{again}");
    assert_eq!(a.manager().rooms()[0].player_count(), 1);
}

#[tokio::test]
async fn first_tab_is_notified_when_a_second_tab_takes_its_seat() {
    let server = guarded().await;
    let mut first = Raw::open(&server, "/play?token=let-in-ada").await.expect("let in");
    let seat = first.call("JoinRoom", json!({ "roomType": RELAY })).await[2].clone();
    let mut second = Raw::open(&server, "/play?token=let-in-ada").await.expect("let in");
    second.call("JoinRoom", json!({ "roomId": seat["roomId"], "watch": true })).await;
    assert_eq!(server.manager().rooms()[0].player_count(), 1, "whoever watches takes nobody out");
    let joined = second.call("JoinRoom", json!({ "roomId": seat["roomId"] })).await;
    assert_eq!(joined[2]["playerId"], json!("ada"), "{joined}");
    let told = loop {
        let packet = first.packet().await;
        if packet[2]["type"] == "$left" {
            break packet[2]["data"].clone();
        }
    };
    assert_eq!((&told["roomId"], &told["canReconnect"]), (&seat["roomId"], &json!(false)), "{told}");
    assert!(server.manager().player_room(&PlayerId::new("ada").expect("a name")).is_some());
}

#[tokio::test]
async fn user_can_spectate_and_play_in_separate_tabs() {
    let server = guarded().await;
    let mut host = Raw::open(&server, "/play?token=let-in-bob").await.expect("let in");
    let room = host.call("JoinRoom", json!({ "roomType": RELAY })).await[2]["roomId"].clone();
    let mut first = Raw::open(&server, "/play?token=let-in-ada").await.expect("let in");
    first.call("JoinRoom", json!({ "roomId": room, "watch": true })).await;
    let mut second = Raw::open(&server, "/play?token=let-in-ada").await.expect("let in");
    second.call("JoinRoom", json!({ "roomId": room })).await;
    assert_eq!(server.manager().rooms()[0].player_count(), 2);
    first.say(json!([9])).await;
    loop {
        match first.packet().await {
            answer if answer == json!([9]) => break,
            packet => assert_ne!(packet[2]["type"], "$left", "it goes on watching"),
        }
    }
}

#[tokio::test]
async fn reconnect_works_even_if_duplicate_joins_are_rejected() {
    let policy = DuplicateJoinPolicy::Reject;
    let strict = builder(MemoryAdapter::default(), "strict").authentication(Guard).duplicate_join_policy(policy);
    let server = run(strict).await;
    let mut lost = Raw::open(&server, "/play?token=let-in-ada").await.expect("let in");
    let seat = lost.call("JoinRoom", json!({ "roomType": RELAY })).await[2].clone();
    // The server does not know yet that the first connection is lost.
    let mut ada = Raw::open(&server, "/play?token=let-in-ada").await.expect("let in");
    let back = ada.call("ReconnectRoom", json!({ "sessionToken": seat["sessionToken"] })).await;
    assert_eq!(back[2]["roomId"], seat["roomId"], "{back}");
}

/// An authenticator that never returns.
#[derive(Debug)]
struct Silent;

#[async_trait]
impl Authenticator for Silent {
    async fn authenticate(&self, _: &str) -> Result<User, AuthError> {
        std::future::pending().await
    }
}

#[tokio::test]
async fn hanging_authenticator_times_out() {
    let config = GatewayConfig { handshake_timeout: Duration::from_millis(300), ..GatewayConfig::default() };
    let server = run(builder(MemoryAdapter::default(), "silent").authentication(Silent).gateway(config)).await;
    let refused = Raw::to(&server).await.call("Authenticate", json!({ "token": "any" })).await;
    assert_eq!(refused[2], json!({ "success": false, "error": "the login took too long: try again" }));
}

#[tokio::test]
async fn banned_player_cannot_use_a_reserved_seat() {
    let server = guarded().await;
    let ada = PlayerId::new("ada").expect("a name");
    let request = GroupRequest::new(RELAY.try_into().expect("a type"), vec![ada.clone()]);
    let seats = server.manager().reserve(request).await.expect("a seat");
    server.manager().ban(&ada, Duration::from_mins(1)).await.expect("memory");
    let mut raw = Raw::open(&server, "/play?token=let-in-ada").await.expect("let in");
    raw.call("ReconnectRoom", json!({ "sessionToken": seats.players[&ada] })).await;
    while raw.packet().await[2]["type"] != "$left" {}
    assert_eq!(server.manager().player_room(&ada).map(|room| room.id().clone()), None);
}

#[tokio::test]
async fn private_rooms_do_not_count_against_list_limit() {
    let server = guarded().await;
    let mut seats = Vec::new();
    for (name, private) in [("ada", true), ("bob", true), ("eve", false)] {
        let mut raw = Raw::open(&server, &format!("/play?token=let-in-{name}")).await.expect("let in");
        let joined = raw.call("JoinRoom", json!({ "roomType": RELAY, "private": private })).await;
        seats.push((raw, joined[2]["roomId"].clone()));
    }
    let listed = Raw::to(&server).await.call("ListRooms", json!({ "limit": 1 })).await;
    assert_eq!(Some(&listed[2]["rooms"][0]["roomId"]), seats.last().map(|(_, public)| public), "{listed}");
}

#[tokio::test]
async fn invalid_token_fails_the_handshake_with_401() {
    let server = guarded().await;
    match Raw::open(&server, "/play?token=wrong").await.err().map(|error| *error) {
        Some(Error::Http(response)) => assert_eq!(response.status(), StatusCode::UNAUTHORIZED),
        other => panic!("not refused: {other:?}"),
    }
    assert_eq!(server.connections(), 0);
}
