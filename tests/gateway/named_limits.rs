//! Exceeding a limit produces one error that names the limit, and has no other effect.
#![cfg(feature = "client")]

use roomraft::{
    client::{Client, ClientConfig, ClientError, Event, Events, JoinOptions},
    gateway::GatewayConfig,
    protocol::ListRoomsInput,
    server::Server,
};
use serde_json::json;
use test_support::{player::Player, wait::DEADLINE};
use tokio::time::timeout;

use super::{
    cluster::{RELAY, address, alone, limited},
    raw::Raw,
};

async fn connect(server: &Server, config: ClientConfig) -> (Client, Events) {
    Client::connect([address(server)], config).await.expect("connected")
}

fn relay() -> JoinOptions {
    JoinOptions::room_type(RELAY.parse().expect("a type"))
}

#[tokio::test]
async fn oversized_send_fails_without_affecting_the_next() {
    let server = limited(GatewayConfig { message_bytes_max: 4096, ..GatewayConfig::default() }).await;
    let (mut friend, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    let (client, _events) = connect(&server, ClientConfig::default()).await;
    client.join(relay()).await.expect("a seat");
    let sent = client.send("drawing", json!("x".repeat(5000))).await;
    assert!(matches!(sent, Err(ClientError::TooLarge { limit: 4096, .. })), "{sent:?}");
    client.send("done", json!(1)).await.expect("sent");
    friend.heard("done").await.expect("the next message");
}

#[tokio::test]
async fn an_oversize_request_is_not_retried() {
    let server = limited(GatewayConfig { message_bytes_max: 4096, ..GatewayConfig::default() }).await;
    let (client, _events) = connect(&server, ClientConfig::default()).await;
    let login = client.authenticate("x".repeat(5000)).await.err();
    let join = client.join(relay().player_data(json!("x".repeat(5000)))).await.err();
    for error in [login, join] {
        assert!(
            matches!(&error, Some(ClientError::Refused { message, .. }) if message.contains("size limit")),
            "{error:?}"
        );
    }
    client.join(relay()).await.expect("the client still works");
}

#[tokio::test]
async fn oversized_state_closes_the_client_with_a_size_error() {
    let server = alone().await;
    let (mut host, _) = Player::join(&address(&server), RELAY).await.expect("a seat");
    let config = ClientConfig { message_bytes_max: 500, connect_timeout: DEADLINE, ..ClientConfig::default() };
    let (client, mut events) = connect(&server, config).await;
    client.join(relay()).await.expect("a seat");
    host.say("$set", json!({ "key": "map", "value": "x".repeat(2000) })).await.expect("sent");
    let mut errors = 0;
    let closed = timeout(DEADLINE, async {
        loop {
            match events.next().await.expect("an event") {
                Event::Message { message_type, .. } if message_type == "$error" => errors += 1,
                Event::Closed { reason } => break reason,
                _ => {}
            }
        }
    })
    .await;
    assert!(matches!(closed, Ok(ClientError::TooLarge { limit: 1000, .. })), "{closed:?}");
    assert_eq!(errors, 1);
}

#[tokio::test]
async fn client_fetches_an_oversized_room_list_in_pages() {
    let server = alone().await;
    let mut hosts = Vec::new();
    for number in 0..70 {
        let mut host = Raw::to(&server).await;
        let metadata = json!({ "number": number, "text": "x".repeat(16_000) });
        assert_eq!(host.call("JoinRoom", json!({ "roomType": RELAY, "metadata": metadata })).await[0], 1);
        hosts.push(host);
    }
    let (client, _events) = connect(&server, ClientConfig::default()).await;
    let query = ListRoomsInput { offset: Some(1), limit: Some(68), ..ListRoomsInput::default() };
    let rooms = client.list_rooms(query).await.expect("a list");
    let numbers: Vec<u64> = rooms.iter().filter_map(|room| room.metadata.value("number")?.as_u64()).collect();
    assert_eq!(numbers, (1..69).collect::<Vec<_>>());
}
