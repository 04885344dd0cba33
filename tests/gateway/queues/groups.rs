//! Seat reservations for groups formed by an external matchmaker.

use futures_util::future::join_all;
use roomraft::{
    adapter::Consistency,
    matchmaking::Queue,
    model::{Preferences, RoomQuery},
    room::GroupRequest,
};
use serde_json::{Value, json};

use super::fixture::{ARENA, Adapters, Fixture, memory};
use crate::backends::on_every_backend;

fn group(name: &str, size: usize) -> GroupRequest {
    let players = (0..size).map(|number| format!("{name}{number}").parse().expect("a valid id")).collect();
    GroupRequest { hold_ms: 600_000, ..GroupRequest::new(ARENA.parse().expect("a valid type"), players) }
}

#[tokio::test]
async fn a_group_gets_a_room_near_all_its_players() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA)).await;
    let manager = fixture.servers[0].manager();
    let open = manager.reserve(group("early", 1)).await.expect("a seat").room_id;
    let reserve = async |name, preferences: Value| {
        let preferences: Vec<Preferences> = serde_json::from_value(preferences).expect("preferences");
        let seats = manager.reserve_near(group(name, 2), preferences).await.expect("seats");
        fixture.record(seats.room_id.as_str()).await
    };
    let far =
        reserve("far", json!([{ "roundTrips": { "a": 5, "b": 40 } }, { "roundTrips": { "a": 90, "b": 30 } }])).await;
    assert_eq!(far.server_id.expect("an owner").as_str(), "b");
    assert_eq!(reserve("us", json!([{ "place": { "region": "us" } }, {}])).await.room_id, far.room_id);
    assert_eq!(reserve("eu", json!([{ "place": { "region": "eu" } }])).await.room_id, open);
}

on_every_backend!(competing_group_reservations_leak_no_seats);
async fn competing_group_reservations_leak_no_seats(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA)).await;
    let open = fixture.servers[1].manager().reserve(group("early", 1)).await.expect("a seat").room_id;
    fixture.record(open.as_str()).await;
    let manager = fixture.servers[0].manager();
    for seats in join_all(["a", "b", "c", "d"].map(|name| manager.reserve(group(name, 5)))).await {
        assert_eq!(seats.expect("seats").players.len(), 5);
    }
    let rooms = manager.adapter().rooms(&RoomQuery::default(), Consistency::Linearizable).await.expect("a list");
    let on_other = rooms.iter().find(|room| room.room_id == open).expect("the first room");
    assert!([1, 6].contains(&on_other.seat_count), "{on_other:?}");
}
