//! `carry_over` from a backend whose server has crashed.

use std::time::Duration;

use roomraft::{
    adapter::{AdapterError, Consistency, carry_over},
    model::{NewRoom, NewServer, RoomQuery, RoomSnapshot, RoomState, RoomTypeSpec, ServerEpoch},
    prelude::*,
};
use test_support::{ports::free_address, redis::RedisServer, wait::until};
use tokio::time::interval;

/// Registers a server that owns a saved room.
async fn running_room(backend: &dyn DistributedAdapter) -> (ServerEpoch, RoomSnapshot) {
    let room_type = RoomType::new("table").expect("a type");
    let mut server = NewServer::new("s1".parse().expect("an id"), "s1", 1);
    server.room_types.insert(room_type.clone(), RoomTypeSpec::default());
    let server_id = server.server_id.clone();
    let owner = ServerEpoch { server_id, epoch: backend.register_server(server).await.expect("a backend") };
    let room = NewRoom { state: RoomState::Live, ..NewRoom::new(room_type.clone(), RoomTypeSpec::default()) };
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

async fn refuses_while_a_room_has_an_owner_and_then_copies_it(old: impl DistributedAdapter) {
    let new = MemoryAdapter::default();
    old.connect().await.expect("a backend");
    new.connect().await.expect("memory");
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
    old.disconnect().await.expect("a disconnect");
}

#[tokio::test]
async fn refuses_while_a_room_has_an_owner_and_then_copies_it_from_raft() {
    let folder = tempfile::tempdir().expect("a folder");
    let security = ClusterSecurity::Secret(ClusterSecret::parse("a secret of this test alone").expect("a secret"));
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
