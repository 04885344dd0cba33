//! A registry of named rooms, which tests change through adapters.

use std::time::Duration;

use roomraft::{
    adapter::{AdapterResult, Consistency, DistributedAdapter},
    clock::Clock,
    internals::{MovedRooms, Sleep, internal_registry, raise_shards},
    model::{
        NewRoom, NewServer, OrphanClaim, RoomId, RoomRegistration, RoomSnapshot, RoomState, RoomType, RoomTypeSpec,
        ServerEpoch, ServerId,
    },
    redis::{RedisAdapter, RedisOptions},
};
use test_support::redis::RedisServer;

use crate::handles::connected;

pub fn guild(number: usize) -> RoomId {
    RoomId::named("guild", &number.to_string()).unwrap()
}

pub fn guild_type() -> RoomType {
    "guild$named$single$private".parse().unwrap()
}

pub fn options(redis: &RedisServer) -> RedisOptions {
    RedisOptions {
        server_ttl: Duration::from_hours(1_000),
        call_max: Duration::from_mins(5),
        clock: Clock::manual(1_000_000),
        ..RedisOptions::new([redis.url()])
    }
}

pub async fn raise(options: &RedisOptions, count: u32) -> AdapterResult<MovedRooms> {
    raise_shards(options.clone(), count, &|_| {}).await
}

pub fn keys(redis: &RedisServer, pattern: &str) -> Vec<String> {
    redis.cli(&["keys", pattern]).split_whitespace().map(str::to_owned).collect()
}

pub struct Host {
    pub adapter: RedisAdapter,
    pub server: ServerEpoch,
}

impl Host {
    pub async fn start(name: &str, options: RedisOptions) -> Self {
        let (adapter, server_id) = (connected(options).await, ServerId::new(name).unwrap());
        let room_types = [(guild_type(), RoomTypeSpec::default())].into();
        let new = NewServer { room_types, capacity: 1_000, ..NewServer::new(server_id.clone(), "127.0.0.1", 1) };
        Self { server: ServerEpoch { server_id, epoch: adapter.register_server(new).await.unwrap() }, adapter }
    }

    pub async fn create(&self, number: usize) -> AdapterResult<RoomRegistration> {
        let room = NewRoom::new(guild_type(), RoomTypeSpec::default());
        let room = NewRoom { room_id: Some(guild(number)), state: RoomState::Live, ..room };
        self.adapter.register_room(&self.server, room).await
    }

    pub async fn create_sleeping(&self, count: usize) {
        for number in 0..count {
            self.save_and_sleep(&self.create(number).await.unwrap(), 1).await;
        }
    }

    /// The room gets a timer that is due.
    pub async fn save_and_sleep(&self, room: &RoomRegistration, version: u64) {
        self.adapter.save_snapshot(room.epoch, &snapshot(&room.room_id, version)).await.unwrap();
        internal_registry(&self.adapter)
            .unwrap()
            .put_to_sleep(&room.room_epoch(), version, Sleep::new(Some(1), None))
            .await
            .unwrap();
    }

    pub async fn find(&self, number: usize) -> Option<RoomRegistration> {
        self.adapter.room(&guild(number), Consistency::Linearizable).await.unwrap()
    }

    pub async fn version(&self, room_id: &RoomId) -> Option<u64> {
        self.adapter.load_snapshot(room_id).await.unwrap().map(|snapshot| snapshot.version)
    }

    pub async fn wake_by_timer(&self, limit: u32) -> Vec<RoomRegistration> {
        let claim = OrphanClaim { claimant: self.server.clone(), room_types: vec![guild_type()], limit };
        // This finds the shards with due timers. It times out if a test pauses it.
        let _ = internal_registry(&self.adapter).unwrap().has_orphans_for(&claim).await;
        internal_registry(&self.adapter).unwrap().claim_due_rooms(&claim).await.unwrap()
    }
}

pub fn snapshot(room_id: &RoomId, version: u64) -> RoomSnapshot {
    RoomSnapshot {
        room_id: room_id.clone(),
        room_type: guild_type(),
        state: "é\0".into(),
        players: Vec::new(),
        was_joined: true,
        version,
        timestamp: 0,
    }
}
