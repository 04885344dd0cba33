//! A join with `create` gets a room of its own, which is listed.

use std::collections::BTreeSet;

use serde_json::json;

use crate::{
    cluster::{RELAY, alone, relaying},
    raw::{Raw, code},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_create_makes_a_listed_room_through_any_server() {
    let servers = relaying().await;
    let mut hosts = Vec::new();
    let mut created = BTreeSet::new();
    for server in &servers {
        let mut host = Raw::to(server).await;
        let input = json!({ "create": RELAY, "metadata": { "map": "ice" }, "preferredServerId": "a" });
        let joined = host.call("JoinRoom", input).await;
        assert!(joined[2]["unknownFields"].is_null(), "{joined}");
        created.insert(joined[2]["roomId"].as_str().expect("a room").to_owned());
        hosts.push(host);
    }
    let mut guest = Raw::to(&servers[0]).await;
    let list = guest.call("ListRooms", json!({ "metadata": { "map": "ice" } })).await;
    let listed = list[2]["rooms"].as_array().expect("rooms").iter().filter_map(|room| room["roomId"].as_str());
    assert_eq!((created.len(), listed.map(str::to_owned).collect()), (3, created));
}

#[tokio::test]
async fn create_makes_another_room_if_its_reserved_one_is_gone() {
    let server = alone().await;
    let mut stranger = Raw::to(&server).await;
    let open = stranger.call("JoinRoom", json!({ "roomType": RELAY })).await;
    let input = json!({ "create": RELAY, "roomId": "relay-99999", "reservation": "1".repeat(32) });
    let joined = Raw::to(&server).await.call("JoinRoom", input).await;
    assert!(joined[2]["roomId"].is_string() && joined[2]["roomId"] != open[2]["roomId"], "{joined}");
}

#[tokio::test]
async fn create_needs_a_public_type_and_a_seat() {
    let server = alone().await;
    for (input, refusal) in [
        (json!({ "create": true }), "INVALID_REQUEST"),
        (json!({ "create": RELAY, "watch": true }), "INVALID_REQUEST"),
        (json!({ "create": "relay$private" }), "NOT_FOUND"),
        (json!({ "create": "unheard-of" }), "NOT_FOUND"),
    ] {
        assert_eq!(code(&Raw::to(&server).await.call("JoinRoom", input.clone()).await), refusal, "{input}");
    }
}
