//! What locks, saves and routes keep in Redis, and read from it.

use std::time::Duration;

use futures_util::future::try_join_all;
use roomraft::{
    adapter::Consistency,
    clock::Clock,
    model::{
        NewRoom, NewServer, RoomRegistration, RoomSnapshot, RoomState, RoomTypeSpec, RoutingRequest, RoutingResult,
        SeatId, SeatRequest, SeatTarget, ServerEpoch, TokenHash,
    },
    prelude::*,
};
use test_support::redis::RedisServer;

use crate::handles::connected;

fn one_seat() -> RoomTypeSpec {
    RoomTypeSpec { max_players: 1, ..RoomTypeSpec::default() }
}

async fn server(adapter: &RedisAdapter) -> ServerEpoch {
    let room_types = [("arena".parse().unwrap(), one_seat())].into();
    let server = NewServer { capacity: 3_000, room_types, ..NewServer::new("s1".parse().unwrap(), "127.0.0.1", 1) };
    ServerEpoch { server_id: server.server_id.clone(), epoch: adapter.register_server(server).await.unwrap() }
}

async fn room(adapter: &RedisAdapter, server: &ServerEpoch) -> RoomRegistration {
    let room = NewRoom { state: RoomState::Live, ..NewRoom::new("arena".parse().unwrap(), one_seat()) };
    adapter.register_room(server, room).await.unwrap()
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn lock_is_kept_for_five_minutes_after_its_end() {
    let redis = RedisServer::start(&[]);
    let adapter = connected(RedisOptions::new([redis.url()])).await;
    let minutes_kept = || {
        let deadline_ms: u64 = redis.cli(&["zscore", "dist:{lock:trade}:expiries", "lock"]).trim().parse().unwrap();
        (deadline_ms - Clock::system().wall_ms() + 30_000) / 60_000
    };
    let token = adapter.acquire_lock("trade", Duration::from_hours(1)).await.unwrap().unwrap();
    assert_eq!(minutes_kept(), 65);
    assert!(adapter.release_lock("trade", token).await.unwrap());
    assert_eq!(minutes_kept(), 5);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn save_renews_the_ttl_of_a_room() {
    let redis = RedisServer::start(&[]);
    let clock = Clock::manual(1_000_000);
    let options =
        RedisOptions { room_ttl: Duration::from_secs(4), clock: clock.clone(), ..RedisOptions::new([redis.url()]) };
    let adapter = connected(options).await;
    let RoomRegistration { room_id, room_type, epoch, .. } = room(&adapter, &server(&adapter).await).await;
    let mut snapshot = RoomSnapshot {
        room_id,
        room_type,
        state: Value::Null,
        players: Vec::new(),
        was_joined: false,
        version: 0,
        timestamp: 0,
    };
    for _ in 0..3 {
        clock.advance(Duration::from_secs(3));
        snapshot.version += 1;
        adapter.save_snapshot(epoch, &snapshot).await.unwrap();
    }
    clock.advance(Duration::from_secs(4));
    assert_eq!(adapter.room(&snapshot.room_id, Consistency::Linearizable).await.unwrap(), None);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn route_reads_few_records_among_1000_full_and_1000_open_rooms() {
    let redis = RedisServer::start(&[]);
    let adapter =
        connected(RedisOptions { server_ttl: Duration::from_hours(1), ..RedisOptions::new([redis.url()]) }).await;
    let caller = server(&adapter).await;
    let full_room = async |_| {
        let target = SeatTarget::Room(room(&adapter, &caller).await.room_id);
        let request = SeatRequest {
            seat_id: SeatId::random(),
            player_id: "ada".parse().unwrap(),
            target,
            caller: caller.clone(),
            token: TokenHash([0; 32]),
            hold_ms: 1,
            address_hash: 0,
        };
        adapter.reserve_seat(request).await
    };
    for _ in 0..20 {
        try_join_all((0..50).map(full_room)).await.unwrap();
    }
    let mut open = Vec::new();
    for _ in 0..20 {
        open.extend(futures_util::future::join_all((0..50).map(|_| room(&adapter, &caller))).await);
    }
    let lobby = DistributedRoomManager::new(std::sync::Arc::new(adapter), ManagerOptions::new("lobby", "", 1).unwrap());
    let request =
        RoutingRequest { room_type: Some(open[0].room_type.clone()), ..RoutingRequest::new("bob".parse().unwrap()) };
    let before = redis.statistic("cmdstat_hgetall");
    let route = lobby.route(&request).await.unwrap();
    let RoutingResult::Redirect { server_address, room_id: Some(room_id) } = route else { panic!("{route:?}") };
    assert!(open.iter().any(|room| room.room_id == room_id && room.server_address == server_address));
    assert!(redis.statistic("cmdstat_hgetall") - before < 50.0);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn day_without_a_server_ends_a_match_but_no_permanent_room() {
    let (redis, clock) = (RedisServer::start(&[]), Clock::manual(1_000_000));
    let adapter = connected(RedisOptions { clock: clock.clone(), ..RedisOptions::new([redis.url()]) }).await;
    let manager = DistributedRoomManager::new(std::sync::Arc::new(adapter), ManagerOptions::default());
    for (name, auto_dispose) in [("match", true), ("world", false)] {
        manager.define(name, RoomConfig::new().auto_dispose(auto_dispose), RelayRoom::default).unwrap();
    }
    manager.start().await.unwrap();
    let game = manager.create(&"match".parse().unwrap(), Value::Null).await.unwrap();
    let world = manager.create(&"world".parse().unwrap(), Value::Null).await.unwrap();
    manager.stop(true).await.unwrap();

    for (hours, expected) in [(23, [true, true]), (2, [false, true])] {
        clock.advance(Duration::from_hours(hours));
        let has = async |id| manager.adapter().room(id, Consistency::Linearizable).await.unwrap().is_some();
        assert_eq!([has(game.id()).await, has(world.id()).await], expected);
    }
}
