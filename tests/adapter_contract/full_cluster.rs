//! Tests on every built-in backend that a full cluster uses freed capacity for ownerless rooms first.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use roomraft::{
    adapter::{DistributedAdapter, MemoryAdapter, MemoryOptions},
    model::{NewRoom, NewServer, PlayerId, RoomId, RoomSnapshot, RoomState, RoomType, RoomTypeSpec, ServerEpoch},
    room::{
        Connection, DistributedRoomManager, JoinError, JoinRequest, JoinTarget, ManagerOptions, RoomConfig,
        RoomContext, RoomError, RoomHooks, RoomOrder,
    },
};
use serde_json::{Value, json};
use test_support::wait::{DEADLINE, until, until_promptly};

type Handle = Arc<dyn DistributedAdapter>;

const CAPACITY: u32 = 3;
const LEASE: Duration = DEADLINE;

struct Table;

#[async_trait]
impl RoomHooks for Table {
    async fn restore(&mut self, _: &mut RoomContext, state: Value) -> Result<(), RoomError> {
        if state == "damaged" { Err("the state is damaged".into()) } else { Ok(()) }
    }
}

fn table() -> RoomType {
    RoomType::new("table").unwrap()
}

async fn server(handle: Handle, name: &str, capacity: u32) -> DistributedRoomManager {
    let options = ManagerOptions { capacity, ..ManagerOptions::new(name, "game.example", 3000).unwrap() };
    let manager = DistributedRoomManager::new(handle, options);
    manager.define("table", RoomConfig::default().auto_dispose(false), || Table).unwrap();
    manager.define_single("hall", RoomConfig::default(), || Table).unwrap();
    manager.start().await.unwrap();
    manager
}

/// Creates a saved room whose server is gone.
async fn orphan(handle: &Handle, name: &str, room_type: RoomType, state: &str) -> RoomId {
    let server = NewServer::new("lost".parse().unwrap(), "game.example", 3000);
    let epoch = handle.register_server(server.clone()).await.unwrap();
    let room_id = RoomId::new(name).unwrap();
    let new = NewRoom::new(room_type.clone(), RoomTypeSpec::default());
    let new = NewRoom { room_id: Some(room_id.clone()), state: RoomState::Live, ..new };
    let room = handle.register_room(&ServerEpoch { server_id: server.server_id.clone(), epoch }, new).await.unwrap();
    let (state, players) = (json!(state), Vec::new());
    let snapshot = RoomSnapshot {
        room_id: room_id.clone(),
        room_type,
        state,
        players,
        was_joined: true,
        version: 1,
        timestamp: 0,
    };
    handle.save_snapshot(room.epoch, &snapshot).await.unwrap();
    handle.register_server(server).await.unwrap();
    room_id
}

/// Asks for a room that does not exist yet.
async fn open_room(gateway: &DistributedRoomManager) -> Result<(), JoinError> {
    let name = format!("host-{}", rand::random::<u64>());
    let metadata = [("host", name.as_str())].into_iter().collect();
    let target = JoinTarget::Type { room_type: table(), options: Value::Null, metadata };
    let (connection, _queue) = Connection::new(8);
    gateway.join(JoinRequest::new(target, PlayerId::new(name).unwrap(), connection)).await.map(drop)
}

async fn end_room(manager: &DistributedRoomManager, room_id: &RoomId) {
    manager.order(room_id, &RoomOrder::Dispose { reason: "it is over".to_owned() }).await.unwrap();
}

async fn waiting_rooms_get_the_free_places(handle: impl Fn() -> Handle) {
    let (full, gateway) = (server(handle(), "full", CAPACITY).await, server(handle(), "gateway", 0).await);
    let mut playing = Vec::new();
    for _ in 0..CAPACITY {
        playing.push(full.create(&table(), Value::Null).await.unwrap().id().clone());
    }
    let adapter = full.adapter();
    let record = async || adapter.server(&full.options().server_id).await.unwrap().unwrap();
    let before = record().await;
    let single = before.room_types.keys().find(|room_type| room_type.as_str().starts_with("hall")).unwrap();
    orphan(adapter, "unknown", RoomType::new("chess").unwrap(), "fine").await;
    let older = orphan(adapter, "older", table(), "fine").await;
    let hall = orphan(adapter, "hall", single.clone(), "fine").await;
    orphan(adapter, "damaged", table(), "damaged").await;
    until("the reservation", async || record().await.metadata.value("$reserved").cloned().ok_or(())).await;

    for (ending, waiting) in playing.iter().zip([&hall, &older]) {
        let takeover = until_promptly("the waiting room in the free place", async || {
            assert!(matches!(open_room(&gateway).await, Err(JoinError::Unavailable(_))));
            assert!(matches!(full.create(&table(), Value::Null).await, Err(JoinError::Unavailable(_))));
            full.room(waiting).ok_or(waiting)
        });
        tokio::join!(end_room(&full, ending), takeover);
    }

    // The server cannot restore the two remaining orphans, so the next free slot goes to a new room.
    end_room(&full, &playing[2]).await;
    until("a new room", async || open_room(&gateway).await).await;
    assert_eq!(record().await.metadata, before.metadata);
    for manager in [gateway, full] {
        let _ = manager.stop(false).await;
    }
}

#[tokio::test]
async fn orphans_have_priority_over_new_rooms_on_the_in_memory_backend() {
    let root = MemoryAdapter::new(MemoryOptions { server_ttl: LEASE, ..MemoryOptions::default() });
    waiting_rooms_get_the_free_places(|| Arc::new(root.sibling())).await;
}

#[tokio::test]
async fn orphans_have_priority_over_new_rooms_on_raft() {
    let folder = tempfile::tempdir().unwrap();
    let node: Handle =
        Arc::new(crate::raft::node_with_lease(&folder, "only", test_support::ports::free_address(), &[], LEASE));
    waiting_rooms_get_the_free_places(|| Arc::clone(&node)).await;
    node.disconnect().await.unwrap();
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn orphans_have_priority_over_new_rooms_on_redis() {
    use roomraft::redis::{RedisAdapter, RedisOptions};

    let redis = test_support::redis::RedisServer::start(&[]);
    let options = RedisOptions { server_ttl: LEASE, ..RedisOptions::new([redis.url()]) };
    waiting_rooms_get_the_free_places(|| Arc::new(RedisAdapter::new(options.clone()))).await;
}
