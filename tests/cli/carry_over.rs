//! `carry_over` from each backend, and its repetitions.

use std::{sync::Arc, time::Duration};

use roomraft::{
    adapter::{AdapterError, Consistency, RegistryBackend, carry_over},
    internals::{KeyEntry, internal_registry},
    model::{
        NewRoom, NewServer, RoomQuery, RoomSnapshot, RoomState, RoomTypeSpec, RoomUpdate, ServerEpoch, ServerStatus,
        ServerUpdate,
    },
    prelude::*,
    registry::Operation,
};
use test_support::{
    ports::free_address,
    redis::{RedisCluster, RedisServer},
    wait::until,
};
use tokio::time::interval;

/// Registers a server that owns a saved room.
async fn running_room(backend: &dyn DistributedAdapter) -> (ServerEpoch, RoomSnapshot) {
    let room_type = RoomType::new("table").expect("a type");
    let mut server = NewServer::new("s1".parse().expect("an id"), "s1", 1);
    server.room_types.insert(room_type.clone(), RoomTypeSpec::default());
    let server_id = server.server_id.clone();
    let owner = ServerEpoch { server_id, epoch: backend.register_server(server).await.expect("a backend") };
    let room_id = Some("table-1".parse().expect("an id"));
    let room = NewRoom { room_id, state: RoomState::Live, ..NewRoom::new(room_type.clone(), RoomTypeSpec::default()) };
    let room = backend.register_room(&owner, room).await.expect("a place");
    let snapshot = RoomSnapshot {
        room_id: room.room_id.clone(),
        room_type,
        state: json!("kept"),
        players: Vec::new(),
        was_joined: true,
        version: 1,
        timestamp: 0,
    };
    backend.save_snapshot(room.room_epoch().epoch, &snapshot).await.expect("its owner");
    (owner, snapshot)
}

/// Stores plans and responses under enough idempotency keys to reach each node of a Redis Cluster.
async fn store_keys(backend: &dyn DistributedAdapter) -> Vec<(Arc<str>, KeyEntry)> {
    let entry = |number: u8| KeyEntry { is_final: number.is_multiple_of(2), text: format!("text {number}").into() };
    let keys: Vec<(Arc<str>, _)> = (10..30).map(|number| (format!("key{number}").into(), entry(number))).collect();
    for (key, entry) in &keys {
        internal_registry(backend).expect("built in").store_key(key, entry.clone()).await.expect("a backend");
    }
    keys
}

/// Returns a backend with a parked room, and its server, which is online.
async fn parked_room(state: &str) -> (MemoryAdapter, ServerEpoch, RoomSnapshot) {
    let backend = MemoryAdapter::default();
    backend.connect().await.expect("memory");
    let (server, snapshot) = running_room(&backend).await;
    let snapshot = RoomSnapshot { state: json!(state), version: 2, ..snapshot };
    let room = backend.room(&snapshot.room_id, Consistency::Local).await.expect("memory").expect("a room");
    backend.save_snapshot(room.epoch, &snapshot).await.expect("its owner");
    let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
    backend.update_room(&room.room_epoch(), parked).await.expect("its owner");
    (backend, server, snapshot)
}

async fn drain(backend: &MemoryAdapter, server: &ServerEpoch) {
    let drained = ServerUpdate { status: Some(ServerStatus::Draining), ..ServerUpdate::default() };
    backend.update_server(server, drained).await.expect("memory");
}

#[tokio::test(start_paused = true)]
async fn another_room_with_the_same_id_is_reported_and_kept() {
    let ((old, server, _), (new, _, other)) = (parked_room("old").await, parked_room("new").await);
    let refused = carry_over(&old, &new).await;
    assert!(matches!(refused, Err(AdapterError::Unavailable(_))), "an online server could take the room");
    drain(&old, &server).await;
    let conflict = carry_over(&old, &new).await.expect_err("a conflict").to_string();
    assert!(conflict.contains("table-1: the new backend has another room"), "{conflict}");
    assert_eq!(new.load_snapshot(&other.room_id).await.expect("memory"), Some(other));
}

#[tokio::test(start_paused = true)]
async fn state_keeps_the_order_of_its_keys() {
    let (old, new) = (MemoryAdapter::default(), MemoryAdapter::default());
    old.connect().await.expect("memory");
    new.connect().await.expect("memory");
    let (server, snapshot) = running_room(&old).await;
    let (room_id, state) = (&snapshot.room_id, r#"{"zoe":1,"ada":2}"#);
    let room = old.room(room_id, Consistency::Local).await.expect("memory").expect("a room").room_epoch();
    let bytes = json!(RoomSnapshot { version: 2, ..snapshot.clone() }).to_string().replace(r#""kept""#, state).into();
    old.propose(Operation::SaveSnapshot { room: room.clone(), version: 2, bytes, ttl_ms: 0 }).await.expect("saved");
    let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
    old.update_room(&room, parked).await.expect("its owner");
    drain(&old, &server).await;
    carry_over(&old, &new).await.expect("a copy");
    let copy = new.snapshot_bytes(room_id).await.expect("memory").expect("a snapshot");
    assert!(String::from_utf8_lossy(&copy).contains(state), "{copy:?}");
}

#[tokio::test(start_paused = true)]
async fn repetition_does_not_bring_back_a_room_that_has_ended() {
    let ((old, server, RoomSnapshot { room_id, .. }), new) = (parked_room("old").await, MemoryAdapter::default());
    drain(&old, &server).await;
    new.connect().await.expect("memory");
    carry_over(&old, &new).await.expect("a copy");
    let copy = async || new.room(&room_id, Consistency::Linearizable).await.expect("memory");
    let room = copy().await.expect("a room").room_epoch();
    internal_registry(&new).expect("built in").dispose_ownerless(&room, "over").await.expect("it ends");
    assert_eq!(copy().await, None);
    assert_eq!(carry_over(&old, &new).await.expect("nothing to do").present, std::slice::from_ref(&room_id));
    assert_eq!(copy().await, None);
}

async fn refuses_while_a_room_has_an_owner_and_then_copies_it(old: impl DistributedAdapter) {
    let new = MemoryAdapter::default();
    old.connect().await.expect("a backend");
    new.connect().await.expect("memory");
    let keys = store_keys(&old).await;
    let (owner, snapshot) = running_room(&old).await;
    let heartbeats = async {
        let mut turns = interval(old.lease().renewal);
        loop {
            turns.tick().await;
            old.heartbeat(&owner).await.expect("a lease");
        }
    };
    let refused = tokio::select! { refused = carry_over(&old, &new) => refused, () = heartbeats => unreachable!() };
    assert!(matches!(&refused, Err(AdapterError::Unavailable(why)) if why.contains("owned by s1")), "{refused:?}");
    assert_eq!(new.rooms(&RoomQuery::default(), Consistency::Linearizable).await.expect("memory"), []);

    let done = until("the end of the lease", async || carry_over(&old, &new).await).await;
    assert_eq!(done.carried, std::slice::from_ref(&snapshot.room_id));
    assert_eq!(new.load_snapshot(&snapshot.room_id).await.expect("memory"), Some(snapshot));
    assert_eq!(internal_registry(&new).expect("built in").list_keys().await.expect("memory"), keys);
    old.disconnect().await.expect("a disconnect");
}

#[tokio::test]
async fn refuses_while_a_room_has_an_owner_and_then_copies_it_from_raft() {
    let folder = tempfile::tempdir().expect("a folder");
    let security = ClusterSecurity::Secret(ClusterSecret::parse("a secret of these tests alone").expect("a secret"));
    let mut config = RaftConfig::new("s1".parse().expect("an id"), folder.path().into(), security);
    config.listen = free_address();
    refuses_while_a_room_has_an_owner_and_then_copies_it(RaftAdapter::new(RaftOptions::new(config))).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn refuses_while_a_room_has_an_owner_and_then_copies_it_from_redis() {
    let redis = RedisServer::start(&[]);
    let options = RedisOptions { server_ttl: Duration::from_secs(2), ..RedisOptions::new([redis.url()]) };
    refuses_while_a_room_has_an_owner_and_then_copies_it(RedisAdapter::new(options)).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn keys_are_copied_from_each_node_of_a_redis_cluster() {
    let (redis, new) = (RedisCluster::start(), MemoryAdapter::default());
    let old = RedisAdapter::new(RedisOptions { prefix: "[game]*:".to_owned(), ..RedisOptions::new(redis.urls()) });
    old.connect().await.expect("a cluster");
    new.connect().await.expect("memory");
    let keys = store_keys(&old).await;
    carry_over(&old, &new).await.expect("a copy");
    assert_eq!(internal_registry(&new).expect("built in").list_keys().await.expect("memory"), keys);
}
