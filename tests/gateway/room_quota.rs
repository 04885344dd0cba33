//! The limit on rooms that one address creates.

use futures_util::future::join_all;
use roomraft::{
    adapter::MemoryAdapter,
    gateway::GatewayConfig,
    matchmaking::Queue,
    room::{ManagerOptions, RelayRoom, RoomConfig},
    server::Server,
};
use serde_json::{Value, json};
use test_support::wait::until;

use super::{
    cluster::{DUEL, FLEETING, RELAY, builder, built, relay, run},
    raw::{Raw, code},
};

const SCHOOL: &str = "192.0.2.1";

/// Starts two servers that trust a proxy and allow two rooms per client address.
async fn servers() -> [Server; 2] {
    let memory = MemoryAdapter::default();
    let config =
        GatewayConfig { trusted_proxies: vec!["127.0.0.1".parse().expect("a range")], ..GatewayConfig::default() };
    let start = async |name| {
        let server =
            built(builder(memory.sibling(), name).gateway(config.clone()).relay(relay()).rooms_per_address(2)).await;
        server.queue("duels", Queue::new(DUEL)).expect("a valid queue");
        if name == "b" {
            server.define("solo", RoomConfig::new().max_players(1), RelayRoom::default).expect("a valid type");
        }
        server.start().await.expect("the backend is there");
        server
    };
    [start("a").await, start("b").await]
}

async fn join(server: &Server, address: &str, input: Value) -> (Raw, Value) {
    let mut raw = Raw::with(server, &[("x-forwarded-for", address)]).await.expect("connected");
    let response = raw.call("JoinRoom", input).await;
    (raw, response)
}

/// Enters the queue with the attribute `map`. On failure, returns the error packet.
async fn enter(server: &Server, address: &str, map: usize) -> Result<Raw, Value> {
    let mut raw = Raw::with(server, &[("x-forwarded-for", address)]).await.expect("connected");
    let response = raw.call("FindMatch", json!({ "queue": "duels", "attributes": { "map": map } })).await;
    if response[0] == 1 { Ok(raw) } else { Err(response) }
}

/// Queues two players from `address` until they are matched. Neither player joins the match.
async fn abandon_match(server: &Server, address: &str) {
    let pair = [enter(server, address, 0).await, enter(server, address, 0).await];
    for mut raw in pair.map(|raw| raw.expect("a ticket")) {
        while raw.packet().await[1] != "$match" {}
    }
}

fn table(number: usize) -> Value {
    json!({ "roomType": RELAY, "metadata": { "table": number }, "preferredServerId": "b" })
}

#[tokio::test]
async fn quota_blocks_creating_rooms_but_not_joining() {
    let [a, _b] = servers().await;
    let private = json!({ "roomType": RELAY, "private": true });
    // The connections are dropped, but the rooms remain during the reconnect grace period.
    let (_, first) = join(&a, SCHOOL, private.clone()).await;
    assert_eq!(join(&a, SCHOOL, table(1)).await.1[2]["relayed"], true);
    for new in [private, table(2)] {
        let (_, refusal) = join(&a, SCHOOL, new).await;
        assert_eq!(code(&refusal), "INVALID_REQUEST");
        assert!(refusal.to_string().contains("--rooms-per-address"), "{refusal}");
    }
    for existing in [table(1), json!({ "roomId": first[2]["roomId"] })] {
        assert_eq!(join(&a, SCHOOL, existing).await.1[0], 1);
    }
    for (number, other) in (2..).zip(["192.0.2.2", "127.0.0.1", "127.0.0.1", "127.0.0.1"]) {
        assert_eq!(join(&a, other, table(number)).await.1[0], 1, "{other}");
    }
}

#[tokio::test]
async fn concurrent_joins_cannot_exceed_the_quota() {
    let [a, _b] = servers().await;
    let seated = |joins: Vec<(Raw, Value)>| joins.iter().filter(|(_, response)| response[0] == 1).count();
    assert_eq!(seated(join_all((0..8).map(|_| join(&a, SCHOOL, table(0)))).await), 8, "two rooms of four");
    assert_eq!(seated(join_all((1..9).map(|number| join(&a, "192.0.2.2", table(number)))).await), 2);
}

#[tokio::test]
async fn quota_is_freed_when_a_room_on_another_server_ends() {
    let [a, _b] = servers().await;
    let new = || join(&a, SCHOOL, json!({ "roomType": FLEETING, "private": true, "preferredServerId": "b" }));
    let (first, _second) = (new().await, new().await);
    assert_eq!(code(&new().await.1), "INVALID_REQUEST");
    drop(first);
    until("the room to end", async || match new().await {
        (_, response) if response[0] == 1 => Ok(()),
        (_, refusal) => Err(refusal),
    })
    .await;
}

#[tokio::test]
async fn matches_count_towards_the_quota() {
    let [a, _b] = servers().await;
    abandon_match(&a, SCHOOL).await;
    abandon_match(&a, SCHOOL).await;
    let refusal = enter(&a, SCHOOL, 0).await.err().expect("no ticket");
    assert!(code(&refusal) == "INVALID_REQUEST" && refusal.to_string().contains("--rooms-per-address"), "{refusal}");
    assert_eq!(code(&join(&a, SCHOOL, table(1)).await.1), "INVALID_REQUEST");
    abandon_match(&a, "192.0.2.2").await;
}

#[tokio::test]
async fn matchmaking_tickets_are_limited_per_client_address() {
    let [a, _b] = servers().await;
    let tickets = join_all((0..9).map(|map| enter(&a, SCHOOL, map))).await;
    let mut waiting: Vec<Raw> = tickets.into_iter().flatten().collect();
    assert_eq!(waiting.len(), 4, "two duels");
    waiting.pop();
    until("a ticket's part to be free again", async || enter(&a, SCHOOL, 9).await).await;
}

#[tokio::test]
async fn forged_reservation_cannot_bypass_the_quota() {
    let [a, _b] = servers().await;
    let (_, full) = join(&a, "192.0.2.2", json!({ "roomType": "solo" })).await;
    let mut seated = Vec::new();
    for _ in 0..4 {
        let (_, response) =
            join(&a, SCHOOL, json!({ "roomId": full[2]["roomId"], "reservation": "1".repeat(32) })).await;
        seated.push(response[0] == 1);
    }
    assert_eq!(seated, [true, true, false, false]);
}

/// Starts a server with the default limits, which has 100 places.
async fn server_of_100() -> Server {
    let config =
        GatewayConfig { trusted_proxies: vec!["127.0.0.1".parse().expect("a range")], ..GatewayConfig::default() };
    let options = ManagerOptions { capacity: 100, ..ManagerOptions::default() };
    run(builder(MemoryAdapter::default(), "a").distributed(options).gateway(config)).await
}

/// Asks for `count` private rooms at once, and returns how many the address gets.
async fn open_rooms(server: &Server, address: &str, count: usize) -> usize {
    let joins = (0..count).map(|_| join(server, address, json!({ "roomType": RELAY, "private": true })));
    join_all(joins).await.iter().filter(|(_, response)| response[0] == 1).count()
}

#[tokio::test]
async fn lone_address_gets_all_places_but_one() {
    let server = server_of_100().await;
    assert_eq!(open_rooms(&server, SCHOOL, 110).await, 99);
    let (_, refusal) = join(&server, SCHOOL, json!({ "roomType": RELAY, "private": true })).await;
    assert!(refusal.to_string().contains("nearly full"), "{refusal}");
    assert_eq!(open_rooms(&server, "192.0.2.2", 1).await, 1);
}

#[tokio::test]
async fn last_tenth_of_the_places_is_for_addresses_with_few_rooms() {
    let server = server_of_100().await;
    assert_eq!(open_rooms(&server, "192.0.2.2", 1).await, 1);
    assert_eq!(open_rooms(&server, SCHOOL, 100).await, 89);
    assert_eq!(open_rooms(&server, "192.0.2.2", 2).await, 2);
    for other in 10..18 {
        assert_eq!(open_rooms(&server, &format!("192.0.2.{other}"), 1).await, 1);
    }
}
