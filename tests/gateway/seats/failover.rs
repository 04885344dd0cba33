//! Seats across migration and failover.

use std::time::Duration;

use roomraft::{
    adapter::{MemoryAdapter, MemoryOptions},
    gateway::DuplicateJoinPolicy,
    relay::RelayOptions,
};
use serde_json::json;
use test_support::{player::Player, wait::until};

use super::fixture::{Fixture, Route};
use crate::cluster::{DUEL, RELAY, address, builder, relay, run};

#[tokio::test]
async fn reloaded_page_rejoins_full_room_after_migration() {
    let fixture = Fixture::in_memory(DuplicateJoinPolicy::AutoLeave).await;
    let (room, old, _ben) = fixture.room_of_two(DUEL, Route::Direct).await;
    old.player.cut();
    until("the disconnect", async || (fixture.owner.connections() == 1).then_some(()).ok_or("not yet")).await;
    let target = &fixture.other.manager().options().server_id;
    fixture.owner.manager().migrate_room(room.id(), target).await.expect("it moves");
    let mut new = fixture.login(&old.name, Route::Direct).await;
    new.join(&room).await.expect("its seat");
    assert_eq!(fixture.seats_taken(&room).await, 2);
}

#[tokio::test]
async fn relayed_player_returns_to_a_full_room_while_it_moves() {
    let fixture = Fixture::in_memory(DuplicateJoinPolicy::AutoLeave).await;
    let (room, old, _ben) = fixture.room_of_two(DUEL, Route::Direct).await;
    let mut new = fixture.login(&old.name, Route::Relayed).await;
    let target = &fixture.other.manager().options().server_id;
    let (moved, returned) = tokio::join!(fixture.owner.manager().migrate_room(room.id(), target), new.join(&room));
    moved.expect("it moves");
    returned.expect("its seat");
    assert_eq!(fixture.seats_taken(&room).await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn join_and_reconnect_wait_for_a_failover() {
    let memory = MemoryAdapter::new(MemoryOptions {
        server_ttl: Duration::from_secs(3),
        ttl_check_interval: Duration::from_millis(100),
        ..MemoryOptions::default()
    });
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let unreachable = RelayOptions { port: Some(silent.local_addr().unwrap().port()), ..relay() };
    let a = run(builder(memory.sibling(), "a").relay(unreachable)).await;
    let b = run(builder(memory.sibling(), "b").relay(relay())).await;
    let (ada, place) = Player::join(&address(&a), RELAY).await.expect("a seat");
    ada.cut();
    a.manager().rooms()[0].save().await.expect("saved");
    a.manager().adapter().disconnect().await.expect("memory");

    let ask = async |request, input| Player::connect(&address(&b)).await?.call(request, input).await;
    let (resumed, joined) = tokio::join!(
        ask("ReconnectRoom", json!({ "sessionToken": place.session_token })),
        ask("JoinRoom", json!({ "roomId": place.room_id })),
    );
    assert_eq!(resumed.expect("its seat")["playerId"], place.player_id);
    assert_eq!(joined.expect("a seat")["roomId"], place.room_id);
}
