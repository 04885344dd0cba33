//! Tests that two optimisations for named rooms do not change any result. One derives a room's shard from the room id.
//! The other caches the room count.

use std::time::Duration;

use roomraft::{
    adapter::{AdapterError, AdapterResult, DistributedAdapter},
    internals::{Sleep, internal_registry},
    model::{
        Metadata, NewRoom, NewServer, NodeId, RoomEpoch, RoomId, RoomState, RoomType, RoomTypeSpec, SeatGrant, SeatId,
        SeatRequest, SeatTarget, ServerEpoch, TokenHash,
    },
    redis::{RedisAdapter, RedisOptions},
    registry::Rejection,
};
use test_support::redis::RedisServer;

use super::side::{room_type, server_id, snapshot};

const CAPACITY: u32 = 100;

struct Host {
    adapter: RedisAdapter,
    server: ServerEpoch,
}

fn guilds() -> RoomType {
    RoomType::new("guild$named$single$private").unwrap()
}

impl Host {
    async fn start(redis: &RedisServer) -> Self {
        // Use a long lease, because this server sends no heartbeats.
        let server_ttl = Duration::from_mins(5);
        let adapter = RedisAdapter::new(RedisOptions { server_ttl, ..RedisOptions::new([redis.url()]) });
        adapter.connect().await.unwrap();
        let server = NewServer {
            server_id: server_id(0),
            address: "game.example".to_owned(),
            port: 3000,
            capacity: CAPACITY,
            metadata: Metadata::default(),
            room_types: [guilds(), room_type(0)].map(|name| (name, RoomTypeSpec::default())).into(),
            node_id: NodeId(0),
        };
        let epoch = adapter.register_server(server).await.unwrap();
        Self { adapter, server: ServerEpoch { server_id: server_id(0), epoch } }
    }

    async fn register(&self, room_type: RoomType, room_id: Option<RoomId>) -> RoomEpoch {
        let room = NewRoom { room_id, state: RoomState::Live, ..NewRoom::new(room_type, RoomTypeSpec::default()) };
        self.adapter.register_room(&self.server, room).await.unwrap().room_epoch()
    }

    async fn register_asleep(&self, room_type: RoomType, key: u32) -> RoomId {
        let room = self.register(room_type, RoomId::named("guild", &key.to_string()).ok()).await;
        self.adapter.save_snapshot(room.epoch, &snapshot(&room.room_id, 1)).await.unwrap();
        internal_registry(&self.adapter).unwrap().put_to_sleep(&room, 1, Sleep::new(None, None)).await.unwrap();
        room.room_id
    }

    async fn join(&self, room_id: &RoomId) -> AdapterResult<SeatGrant> {
        let request = SeatRequest {
            seat_id: SeatId::random(),
            player_id: "player".parse().unwrap(),
            target: SeatTarget::Room(room_id.clone()),
            caller: self.server.clone(),
            token: TokenHash([1; 32]),
            hold_ms: 10_000,
            address_hash: 0,
        };
        self.adapter.reserve_seat(request).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn redis_finds_ordinary_room_whose_id_looks_like_a_named_room_id() {
    let redis = RedisServer::start(&[]);
    let host = Host::start(&redis).await;
    let room_id = host.register_asleep(room_type(0), 1).await;
    assert_eq!(host.adapter.load_snapshot(&room_id).await.unwrap(), Some(snapshot(&room_id, 1)));
    assert_eq!(host.join(&room_id).await.unwrap().room.room_type, room_type(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn redis_wakes_no_room_on_a_server_that_has_just_become_full() {
    let redis = RedisServer::start(&[]);
    let host = Host::start(&redis).await;
    let mut asleep = Vec::new();
    for key in 0..CAPACITY {
        asleep.push(host.register_asleep(guilds(), key).await);
    }
    let last = asleep.pop().unwrap();
    for room_id in &asleep {
        host.join(room_id).await.unwrap();
    }
    host.register(room_type(0), None).await;
    let refused = host.join(&last).await;
    assert!(matches!(refused, Err(AdapterError::Rejected(Rejection::RoomParked(_)))), "{refused:?}");
}
