//! Limits on room lists and lookups apply per IP address, across all its connections.

use roomraft::{gateway::GatewayConfig, server::Server};
use serde_json::{Value, json};

use super::{
    cluster::{RELAY, limited},
    raw::{Raw, code},
};

const GREEDY: &str = "192.0.2.1";
const OTHER: &str = "192.0.2.2";

/// Starts a server with minimal per-address limits, by setting a low `connections_per_address`.
async fn server() -> Server {
    let trusted_proxies = vec!["127.0.0.1".parse().expect("a range")];
    limited(GatewayConfig { trusted_proxies, connections_per_address: 100, ..GatewayConfig::default() }).await
}

async fn call(server: &Server, address: &str, name: &str, input: Value) -> (Raw, Value) {
    let mut raw = Raw::with(server, &[("x-forwarded-for", address)]).await.expect("connected");
    let response = raw.call(name, input).await;
    (raw, response)
}

#[tokio::test]
async fn room_lookups_are_rate_limited_per_address() {
    let server = server().await;
    let guess = json!({ "roomId": "relay-22222222", "sessionToken": "made up" });
    for (name, greedy) in [("GetRoomInfo", GREEDY), ("JoinRoom", "192.0.2.3"), ("ReconnectRoom", "192.0.2.4")] {
        let mut guesses = 0;
        while code(&call(&server, greedy, name, guess.clone()).await.1) != "RATE_LIMITED" {
            guesses += 1;
            assert!(guesses < 1000, "{name} is not limited");
        }
        assert_eq!(code(&call(&server, OTHER, name, guess.clone()).await.1), "NOT_FOUND");
    }
}

#[tokio::test]
async fn each_ip_address_can_watch_a_limited_number_of_room_lists() {
    let server = server().await;
    let watch = |address, table: usize| {
        call(&server, address, "WatchRooms", json!({ "type": RELAY, "metadata": { "table": table } }))
    };
    let mut watchers = Vec::new();
    for table in 0..16 {
        let (watcher, response) = watch(GREEDY, table).await;
        assert_eq!(response[0], 1, "{response}");
        watchers.push(watcher);
    }
    assert_eq!(code(&watch(GREEDY, 16).await.1), "INVALID_REQUEST");
    let (_other, response) = watch(OTHER, 16).await;
    assert_eq!(response[0], 1);
    assert_eq!(watch(GREEDY, 16).await.1[0], 1, "a list that somebody else watches costs nothing");
}
