//! Tests how much work Redis does to find a room by its metadata.

use futures_util::{StreamExt, TryStreamExt, stream};
use roomraft::{
    adapter::DistributedAdapter,
    model::{
        Metadata, NewRoom, NewServer, PlayerId, RoomId, RoomType, RoomTypeSpec, SeatId, SeatRequest, SeatTarget,
        ServerEpoch, TokenHash,
    },
    redis::{RedisAdapter, RedisOptions},
};
use serde_json::{Value, json};
use test_support::{redis::RedisServer, wait::until_promptly};

use crate::handles::connected;

struct Lobby {
    redis: RedisServer,
    handle: RedisAdapter,
    server: ServerEpoch,
    rooms: Vec<RoomId>,
}

fn arena() -> RoomType {
    RoomType::new("arena").unwrap()
}

fn metadata(attributes: Value) -> Metadata {
    serde_json::from_value(attributes).unwrap()
}

impl Lobby {
    async fn start() -> Self {
        let redis = RedisServer::start(&[]);
        let long = std::time::Duration::from_mins(10);
        let handle =
            connected(RedisOptions { server_ttl: long, call_max: long, ..RedisOptions::new([redis.url()]) }).await;
        let server = NewServer::new("s1".parse().unwrap(), "127.0.0.1", 1);
        let server = NewServer { capacity: 100_000, room_types: [(arena(), RoomTypeSpec::default())].into(), ..server };
        let epoch = handle.register_server(server.clone()).await.unwrap();
        Self { redis, handle, server: ServerEpoch { server_id: server.server_id, epoch }, rooms: Vec::new() }
    }

    /// Creates rooms until there are `count`, each with a unique `table` attribute. Half have many attributes.
    async fn fill_to(&mut self, count: usize) {
        let made = (self.rooms.len()..count).map(|table| {
            let attributes = match table % 2 {
                0 => json!({ "table": table, "mode": if table % 4 == 0 { "duel" } else { "team" }, "map": table % 4 }),
                _ => json!({ "table": table, "mode": "race", "a": 1, "b": 2, "c": 3, "d": 4 }),
            };
            let spec = RoomTypeSpec { max_players: 10_000, metadata: metadata(attributes), ..RoomTypeSpec::default() };
            self.handle.register_room(&self.server, NewRoom::new(arena(), spec))
        });
        let made: Vec<_> = stream::iter(made).buffered(32).map_ok(|room| room.room_id).try_collect().await.unwrap();
        self.rooms.extend(made);
    }

    /// Joins an existing room. Returns the room and the number of records that Redis read.
    async fn join(&self, wanted: Value) -> (Option<RoomId>, f64) {
        let (room_type, metadata) = (arena(), metadata(wanted));
        let request = SeatRequest {
            seat_id: SeatId::random(),
            player_id: PlayerId::new("ada").unwrap(),
            target: SeatTarget::Type { room_type, metadata, candidates: Vec::new(), options: String::new() },
            caller: self.server.clone(),
            token: TokenHash([0; 32]),
            hold_ms: 1_000,
            address_hash: 0,
        };
        let before = self.redis.statistic("cmdstat_hgetall");
        let grant = self.handle.reserve_seat(request).await;
        (grant.ok().map(|grant| grant.room.room_id), self.redis.statistic("cmdstat_hgetall") - before)
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn cost_of_joining_by_metadata_is_independent_of_room_count() {
    let mut lobby = Lobby::start().await;
    let mut costs = Vec::new();
    for count in [100_u32, 2000] {
        lobby.fill_to(count as usize).await;
        let newest = |age: usize| lobby.rooms.iter().rev().nth(age).cloned();
        let mut reads = Vec::new();
        for (wanted, expected) in [
            (json!({ "table": f64::from(count - 2) }), newest(1)),
            (json!({ "mode": "race", "table": count - 1 }), newest(0)),
            (json!({ "mode": "duel", "map": 2 }), None),
            (json!({ "table": "nobody's" }), None),
        ] {
            let (found, read) = lobby.join(wanted.clone()).await;
            assert_eq!(found, expected, "{wanted}");
            reads.push(read);
        }
        costs.push(reads);
    }
    assert_eq!(costs[0], costs[1]);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn attribute_index_is_rebuilt_if_lost_and_deleted_once_empty() {
    let mut lobby = Lobby::start().await;
    lobby.fill_to(600).await;
    let index = "dist:{arena#0}:attributes";
    assert_eq!(lobby.redis.cli(&["del", index]).trim(), "1");
    until_promptly("a join that reads few rooms", async || {
        let (found, read) = lobby.join(json!({ "table": 599 })).await;
        assert_eq!(found.as_ref(), lobby.rooms.last());
        if read < 10.0 { Ok(()) } else { Err(read) }
    })
    .await;
    lobby.handle.unregister_server(&lobby.server).await.unwrap();
    assert_eq!(lobby.redis.cli(&["exists", index]).trim(), "0");
}
