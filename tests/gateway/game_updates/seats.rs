//! Existing rooms take the `max_players` of the running game.

use futures_util::future::join_all;
use roomraft::{
    adapter::{Consistency, carry_over},
    internals::internal_registry,
    model::{
        NewRoom, NewServer, RoomClaim, RoomSnapshot, RoomState, RoomType, RoomTypeSpec, RoomUpdate, ServerEpoch,
        ServerStatus, ServerUpdate,
    },
    prelude::*,
};
use test_support::wait::until;

use super::fixture::{Adapter, Guild, Old, connect, found, guild, join, options, record, server};
use crate::backends::on_every_backend;

async fn limit_rises_at_a_wake_and_falls_as_players_leave(adapters: [Adapter; 2]) {
    connect(&adapters).await;
    let ([first, second], id) = (adapters, guild(0));
    let small = server::<Guild<Old, 2>>(first, options("small", 1)).await;
    found(small.manager(), &id, json!({})).await;
    let large = server::<Guild<Old, 4>>(second, options("large", 1)).await;
    let players: Vec<_> = join_all((0..5).map(|_| join(&large, &id))).await.into_iter().flatten().collect();
    assert_eq!(players.len(), 4);

    large.manager().migrate_room(&id, &small.manager().options().server_id).await.expect("it moves");
    let room = small.manager().room(&id).expect("it runs here");
    for (mut player, (seats, limit)) in players.into_iter().zip([(4, 4), (3, 3), (2, 2), (1, 2)]) {
        until("the new limit", async || {
            let record = record(small.manager(), &id).await;
            let seen = (record.seat_count, record.max_players, room.max_players());
            if seen == (seats, limit, limit) && room.players().iter().all(Player::connected) {
                Ok(())
            } else {
                Err(seen)
            }
        })
        .await;
        assert_eq!(join(&small, &id).await.is_some(), seats < limit);
        player.call("LeaveRoom", json!({})).await.expect("it leaves");
    }
}
on_every_backend!(limit_rises_at_a_wake_and_falls_as_players_leave);

async fn own_limit_stays_even_on_another_backend(adapters: [Adapter; 2]) {
    connect(&adapters).await;
    let ([first, second], id) = (adapters, guild(0));
    let memory = std::sync::Arc::new(MemoryAdapter::default());
    let small = server::<Guild<Old, 2>>(memory, options("small", 1)).await;
    let _player = join(&small, &id).await.expect("a seat");
    let (room, update) =
        (record(small.manager(), &id).await, RoomUpdate { max_players: Some(9), ..RoomUpdate::default() });
    small.manager().adapter().update_room(&room.room_epoch(), update).await.expect("a valid limit");
    small.manager().drain().await;
    carry_over(&**small.manager().adapter(), &*first).await.expect("both answer");
    let large = server::<Guild<Old, 4>>(second, options("large", 1)).await;
    until("the room's start", async || large.manager().room(&id).map(drop).ok_or("parked")).await;
    assert_eq!(large.manager().room(&id).expect("it runs here").max_players(), 9);
}
on_every_backend!(own_limit_stays_even_on_another_backend);

async fn own_grace_and_probation_stay_on_another_backend(adapters: [Adapter; 2]) {
    connect(&adapters).await;
    let (old, room_type) = (MemoryAdapter::default(), RoomType::new("table").expect("a valid type"));
    old.connect().await.expect("memory");
    let register = async || {
        let mut server = NewServer::new("old".parse().expect("an id"), "old", 1);
        server.room_types.insert(room_type.clone(), RoomTypeSpec::default());
        ServerEpoch { server_id: server.server_id.clone(), epoch: old.register_server(server).await.expect("memory") }
    };
    let spec = RoomTypeSpec { reconnect_grace_ms: 77_777, ..RoomTypeSpec::default() };
    let room = NewRoom { state: RoomState::Live, ..NewRoom::new(room_type.clone(), spec) };
    let room = old.register_room(&register().await, room).await.expect("a place").room_epoch();
    let (room_id, room_type, state, players) = (room.room_id.clone(), room_type.clone(), Value::Null, Vec::new());
    let snapshot = RoomSnapshot { room_id, room_type, state, players, was_joined: true, version: 1, timestamp: 0 };
    old.save_snapshot(room.epoch, &snapshot).await.expect("its owner");
    let claimant = register().await;
    let room = old.claim_room(RoomClaim { claimant: claimant.clone(), room }).await.expect("an orphan").room_epoch();
    internal_registry(&old).expect("built in").park_crashing_room(&room, "a crash", 60_000).await.expect("its owner");
    let drained = ServerUpdate { status: Some(ServerStatus::Draining), ..ServerUpdate::default() };
    old.update_server(&claimant, drained).await.expect("memory");

    carry_over(&old, &*adapters[0]).await.expect("both answer");
    let new = internal_registry(&*adapters[1]).expect("built in");
    let details = new.room_details(&room.room_id, Consistency::Linearizable).await.expect("a backend").expect("a copy");
    assert!(format!("{details:?}").contains("own_grace_ms: Some(77777)"), "{details:?}");
    assert_eq!(details.probation.map(|probation| probation.pause_ms), Some(60_000));
}
on_every_backend!(own_grace_and_probation_stay_on_another_backend);
