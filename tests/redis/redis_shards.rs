//! Tests that the failure or data loss of one shard does not affect other shards or server leases.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use roomraft::{
    adapter::{AdapterError, Consistency, DistributedAdapter},
    clock::Clock,
    model::{
        Metadata, NewRoom, NewServer, OrphanClaim, PlayerId, RoomId, RoomSnapshot, RoomState, RoomType, RoomTypeSpec,
        RoomUpdate, SeatId, SeatRelease, SeatRequest, SeatTarget, ServerEpoch, ServerId, ServerRegistration, TokenHash,
    },
    redis::{RedisAdapter, RedisOptions},
    registry::Rejection,
    room::{DistributedRoomManager, ManagerOptions, RoomConfig, RoomContext, RoomError, RoomHooks},
};
use serde_json::{Value, json};
use test_support::{player::Player, redis::RedisServer, wait::until};

use crate::nodes::started;

const LEASE: Duration = Duration::from_secs(30);

struct Registry {
    redis: RedisServer,
    clock: Clock,
}

impl Registry {
    async fn handle(&self) -> Arc<RedisAdapter> {
        let options = RedisOptions {
            server_ttl: LEASE,
            call_max: Duration::from_secs(5),
            clock: self.clock.clone(),
            ..RedisOptions::new([self.redis.url()])
        };
        let handle = Arc::new(RedisAdapter::new(options));
        handle.connect().await.expect("connected");
        handle
    }

    /// Denies all access to the shard of the room type `broken`.
    fn break_shard(&self) {
        let keys = ["acl", "setuser", "default", "resetkeys", "~dist:{servers}*", "~dist:{whole#*"];
        assert_eq!(self.redis.cli(&keys).trim(), "OK");
    }

    /// Deletes keys, as if the master for their slots had restarted empty.
    fn lose(&self, pattern: &str) {
        let script = "return redis.call('del', unpack(redis.call('keys', ARGV[1])))";
        assert!(self.redis.cli(&["eval", script, "0", pattern]).trim().parse::<u32>().is_ok(), "no key is {pattern}");
    }

    fn count(&self, pattern: &str) -> usize {
        self.redis.cli(&["--scan", "--pattern", pattern]).lines().count()
    }

    fn mend_shard(&self) {
        assert_eq!(self.redis.cli(&["acl", "setuser", "default", "allkeys"]).trim(), "OK");
    }
}

fn types() -> [RoomType; 2] {
    ["broken", "whole"].map(|name| RoomType::new(name).expect("a valid type"))
}

async fn register(handle: &RedisAdapter, name: &str) -> ServerEpoch {
    let server_id = ServerId::new(name).expect("a valid name");
    let room_types = types().into_iter().map(|room_type| (room_type, RoomTypeSpec::default())).collect();
    let server = NewServer { room_types, capacity: 1_000, ..NewServer::new(server_id.clone(), "127.0.0.1", 1) };
    ServerEpoch { server_id, epoch: handle.register_server(server).await.expect("registered") }
}

/// Registers a live room and saves a snapshot of it.
async fn room(handle: &RedisAdapter, server: &ServerEpoch, room_type: &RoomType) -> RoomId {
    let new = NewRoom::new(room_type.clone(), RoomTypeSpec::default());
    let room = handle.register_room(server, new).await.expect("capacity");
    let live = RoomUpdate { state: Some(RoomState::Live), ..RoomUpdate::default() };
    handle.update_room(&room.room_epoch(), live).await.expect("its owner");
    let snapshot = RoomSnapshot {
        room_id: room.room_id.clone(),
        room_type: room_type.clone(),
        state: json!(1),
        players: Vec::new(),
        was_joined: false,
        version: 1,
        timestamp: 0,
    };
    handle.save_snapshot(room.epoch, &snapshot).await.expect("its owner");
    room.room_id
}

fn named(name: &str, room_type: &RoomType) -> NewRoom {
    let room_id = Some(RoomId::new(name).expect("a valid name"));
    NewRoom { room_id, ..NewRoom::new(room_type.clone(), RoomTypeSpec::default()) }
}

fn request(caller: &ServerEpoch, target: SeatTarget) -> SeatRequest {
    SeatRequest {
        seat_id: SeatId(1),
        player_id: PlayerId::new("ada").expect("a valid name"),
        target,
        caller: caller.clone(),
        token: TokenHash([0; 32]),
        hold_ms: 1_000,
        address_hash: 0,
    }
}

/// Advances the clock and renews only this server's lease, until all other leases expire.
async fn outlive(registry: &Registry, handle: &RedisAdapter, server: &ServerEpoch) {
    for _ in 0..3 {
        registry.clock.advance(LEASE / 2);
        handle.heartbeat(server).await.expect("it is alive");
    }
}

/// Claims rooms of dead servers until at least `expected` are claimed.
async fn claimed(handle: &RedisAdapter, claimant: &ServerEpoch, expected: usize) -> Vec<RoomId> {
    let mut rooms = Vec::new();
    while rooms.len() < expected {
        let claim = OrphanClaim { claimant: claimant.clone(), room_types: types().to_vec(), limit: 100 };
        let found = until("orphans", || async {
            let found = handle.claim_orphans(claim.clone()).await.map_err(|error| error.to_string())?;
            if found.is_empty() { Err("there are none".to_owned()) } else { Ok(found) }
        })
        .await;
        rooms.extend(found.into_iter().map(|room| room.room_id));
    }
    rooms.sort();
    rooms
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn broken_shard_delays_failover_only_for_its_own_rooms() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let [broken, whole] = types();
    let (mut in_broken, mut in_whole) = (Vec::new(), Vec::new());
    let dying = registry.handle().await;
    for number in 0..4 {
        let server = register(&dying, &format!("dead-{number}")).await;
        in_broken.push(room(&dying, &server, &broken).await);
        in_whole.push(room(&dying, &server, &whole).await);
    }
    in_broken.sort();
    in_whole.sort();
    dying.disconnect().await.expect("it is gone");
    registry.break_shard();
    registry.clock.advance(LEASE * 2);
    let handle = registry.handle().await;
    let heir = register(&handle, "heir").await;
    assert_eq!(claimed(&handle, &heir, in_whole.len()).await, in_whole);
    // The records of the dead servers are deleted after an hour.
    registry.clock.advance(Duration::from_hours(2));
    let heir = register(&handle, "late-heir").await;
    registry.mend_shard();
    let rest = claimed(&handle, &heir, in_broken.len() + in_whole.len()).await;
    assert!(in_broken.iter().all(|room| rest.contains(room)), "{rest:?} lacks some of {in_broken:?}");
}

/// A room that blocks its thread in `on_create`.
struct Slow;

#[async_trait]
impl RoomHooks for Slow {
    async fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        std::thread::sleep(Duration::from_secs(2));
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs redis-server"]
async fn lease_is_renewed_while_a_room_blocks_its_thread() {
    let redis = RedisServer::start(&[]);
    let options = RedisOptions { server_ttl: Duration::from_millis(600), ..RedisOptions::new([redis.url()]) };
    let manager = DistributedRoomManager::new(Arc::new(RedisAdapter::new(options)), ManagerOptions::default());
    manager.define("slow", RoomConfig::default(), || Slow).expect("a valid type");
    manager.start().await.expect("connected");
    let registered = manager.server_epoch();
    manager.create(&RoomType::new("slow").expect("a valid type"), Value::Null).await.expect("it is made");
    let servers = manager.servers().await.expect("an answer");
    assert_eq!(servers.first().map(ServerRegistration::server_epoch), registered);
    manager.stop(false).await.expect("stopped");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn orphans_are_reclaimed_after_shard_rollback() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let copy = |from: &str, to: &str| {
        let script = "for _, key in ipairs(redis.call('keys', 'dist:{whole#*')) do \
                      redis.call('copy', key, key, 'db', ARGV[1], 'replace') end";
        assert_eq!(registry.redis.cli(&["-n", from, "eval", script, "0", to]).trim(), "");
    };
    let handle = registry.handle().await;
    let (dying, heir) = (register(&handle, "dying").await, register(&handle, "heir").await);
    let room_id = room(&handle, &dying, &types()[1]).await;
    copy("0", "1");
    outlive(&registry, &handle, &heir).await;
    assert_eq!(claimed(&handle, &heir, 1).await, std::slice::from_ref(&room_id));
    handle.servers(Consistency::Linearizable).await.expect("all that was to be done is done");
    // Roll the shard back, so that the dead server owns the room again.
    copy("1", "0");
    outlive(&registry, &handle, &heir).await;
    assert_eq!(claimed(&handle, &heir, 1).await, [room_id]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn newly_started_process_does_not_expire_leases_after_an_outage() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::system() };
    let handle = registry.handle().await;
    let server = register(&handle, "alive").await;
    // Simulate an outage by moving two stored timestamps into the past: the last registry call and the lease expiry.
    handle.disconnect().await.expect("disconnected");
    registry.redis.cli(&["set", "dist:{servers}:called", "1"]);
    registry.redis.cli(&["zadd", "dist:{servers}:leases", "1", "alive"]);
    let _new = registry.handle().await;
    handle.connect().await.expect("connected again");
    handle.heartbeat(&server).await.expect("it is alive");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn heartbeats_and_cleanup_work_while_redis_is_full() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let server = register(&handle, "alive").await;
    let [room_type, _] = types();
    let room_id = room(&handle, &server, &room_type).await;
    handle.reserve_seat(request(&server, SeatTarget::Room(room_id.clone()))).await.expect("a seat");
    assert_eq!(registry.redis.cli(&["config", "set", "maxmemory", "1mb"]).trim(), "OK");
    outlive(&registry, &handle, &server).await;
    let release = SeatRelease { room_id: room_id.clone(), seat_id: SeatId(1), away_ms: 0 };
    handle.release_seats(&server, vec![release]).await.expect("the seat falls free");
    let new = NewRoom::new(room_type, RoomTypeSpec::default());
    let refused = handle.register_room(&server, new).await.expect_err("there is no space for a room");
    assert!(refused.to_string().contains("full"), "{refused}");
    let kept = handle.room(&room_id, Consistency::Linearizable).await.expect("an answer").expect("the room");
    assert_eq!((kept.server_id.as_ref(), kept.player_count), (Some(&server.server_id), 0));
    handle.unregister_room(&kept.room_epoch(), "it is empty").await.expect("that makes space");
    assert!(handle.room(&room_id, Consistency::Linearizable).await.expect("an answer").is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_that_fail_to_restore_do_not_block_claiming_other_rooms() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let [room_type, _] = types();
    let (first, heir) = (register(&handle, "first").await, register(&handle, "heir").await);
    let claim = OrphanClaim { claimant: heir.clone(), room_types: types().to_vec(), limit: 100 };
    for _ in 0..300 {
        room(&handle, &first, &room_type).await;
    }
    outlive(&registry, &handle, &heir).await;
    let mut failed = 0;
    while failed < 300 {
        let rooms = claimed(&handle, &heir, 1).await;
        for room_id in rooms {
            let room = handle.room(&room_id, Consistency::Linearizable).await.expect("an answer").expect("the room");
            handle.park_failed_room(&room.room_epoch(), "it does not fit").await.expect("its owner");
            failed += 1;
        }
    }
    assert_eq!(handle.claim_orphans(claim).await.expect("an answer"), [], "each server tries once");
    // A server's rooms are all in the same shard.
    let first = register(&handle, "first").await;
    let fine = room(&handle, &first, &room_type).await;
    let record = handle.room(&fine, Consistency::Linearizable).await.expect("an answer").expect("the room");
    let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
    handle.update_room(&record.room_epoch(), parked).await.expect("its owner");
    assert_eq!(claimed(&handle, &heir, 1).await, [fine]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn unused_custom_room_ids_are_cleaned_up() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let [room_type, _] = types();
    let reserved = || registry.count("*shard");
    let server = register(&handle, "alive").await;
    let lost = handle.register_room(&server, named("lost", &room_type)).await.expect("capacity");
    registry.lose("dist:{broken#*");
    assert_eq!(handle.room(&lost.room_id, Consistency::Linearizable).await.expect("an answer"), None);
    let stranger = ServerEpoch { server_id: ServerId::new("stranger").expect("a valid name"), ..server.clone() };
    handle.register_room(&stranger, named("refused", &room_type)).await.expect_err("it is not registered");
    for name in ["over", "again"] {
        let room = handle.register_room(&server, named(name, &room_type)).await.expect("capacity");
        handle.unregister_room(&room.room_epoch(), "it is late").await.expect("its owner");
    }
    handle.register_room(&server, named("again", &room_type)).await.expect("the id is free");
    assert_eq!(reserved(), 4);
    registry.clock.advance(Duration::from_mins(2));
    // No server claims rooms here, as if failover were disabled.
    until("only the id of the room that goes on", async || if reserved() == 1 { Ok(()) } else { Err(reserved()) })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn custom_room_id_stays_taken_after_its_lookup_key_is_lost() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let server = register(&handle, "alive").await;
    let [room_type, other] = types();
    let room = handle.register_room(&server, named("final", &room_type)).await.expect("capacity");
    registry.lose("dist:{name:*");
    let twin = handle.register_room(&server, named("final", &other)).await;
    assert!(matches!(twin, Err(AdapterError::Rejected(Rejection::RoomExists(_)))), "{twin:?}");
    registry.lose("dist:{name:*");
    handle.unregister_room(&room.room_epoch(), "it is over").await.expect("its owner");
    assert_eq!(registry.count("*:room:*"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn private_room_code_works_after_its_lookup_key_is_lost() {
    let redis = RedisServer::start(&[]);
    let cluster = started(1, &[redis.url()], &[]).await;
    let (node, registry) = (&cluster.nodes[0], Registry { redis, clock: Clock::system() });
    let mut players = [Player::connect(&node.gateway).await.unwrap(), Player::connect(&node.gateway).await.unwrap()];
    let seat = players[0].call("JoinRoom", json!({ "roomType": "relay", "private": true })).await.expect("a seat");
    registry.lose("dist:{name:*");
    let code = seat["roomId"].as_str().and_then(|room_id| room_id.strip_prefix("relay-")).expect("a code");
    let guest = players[1].call("JoinRoom", json!({ "roomId": code })).await.expect("a seat");
    assert_eq!(guest["roomId"], seat["roomId"]);
    registry.lose("dist:{name:*");
    for player in &mut players {
        player.call("LeaveRoom", json!({})).await.expect("it was in the room");
    }
    until("the end of the room", async || if registry.count("*:room:*") == 0 { Ok(()) } else { Err(()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn failover_is_delayed_by_one_lease_period_after_server_keys_are_lost() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let dying = register(&handle, "dying").await;
    let room_id = room(&handle, &dying, &types()[1]).await;
    registry.lose("dist:{servers}*");
    let heir = register(&handle, "heir").await;
    assert_eq!(registry.redis.cli(&["get", "dist:{servers}:shards_per_type"]).trim(), "1");
    registry.clock.advance(LEASE.saturating_sub(Duration::from_millis(1)));
    handle.heartbeat(&heir).await.expect("it is alive");
    handle.servers(Consistency::Linearizable).await.expect("all that was to be done is done");
    let room = handle.room(&room_id, Consistency::Linearizable).await.expect("an answer").expect("the room");
    assert_eq!(room.server_id, Some(dying.server_id), "its owner may still run it");
    registry.clock.advance(Duration::from_millis(1));
    assert_eq!(claimed(&handle, &heir, 1).await, [room_id]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn joins_for_unknown_types_create_no_shards() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let caller = register(&handle, "alive").await;
    let (metadata, options) = (Metadata::default(), "{}".to_owned());
    let room_type = RoomType::new("made-up").expect("a valid type");
    let targets = [
        SeatTarget::Type { room_type, metadata, candidates: vec![caller.server_id.clone()], options },
        SeatTarget::Room(RoomId::new("made-up#0-1z").expect("a valid id")),
    ];
    for (target, word) in targets.into_iter().zip(["capacity", "made-up#0-1z"]) {
        let refused = handle.reserve_seat(request(&caller, target)).await.expect_err("there is nothing");
        assert!(matches!(refused, AdapterError::Rejected(_)) && refused.to_string().contains(word), "{refused}");
    }
    let shards = registry.redis.cli(&["smembers", "dist:{servers}:shards"]);
    assert_eq!(shards.lines().count(), types().len(), "{shards}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn lease_expiry_is_delayed_if_many_servers_miss_heartbeats() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let mut servers = Vec::new();
    for number in 0..9 {
        servers.push(register(&handle, &format!("s{number}")).await);
    }
    for online in [9, 9, 9, 8] {
        registry.clock.advance(LEASE * 4 / 5);
        for server in &servers[1..] {
            handle.heartbeat(server).await.expect("it is late, but alive");
        }
        assert_eq!(handle.servers(Consistency::Linearizable).await.expect("an answer").len(), online);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn generated_ids_need_no_escaping_and_old_ones_stay_valid() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let server = register(&handle, "alive").await;
    let [room_type, _] = types();
    let new = NewRoom::new(room_type.clone(), RoomTypeSpec::default());
    let generated = handle.register_room(&server, new.clone()).await.expect("capacity").room_id;
    assert!(generated.as_str().chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter)));
    let old = RoomId::new(format!("{room_type}#0-1z")).expect("a valid id");
    handle.register_room(&server, NewRoom { room_id: Some(old.clone()), ..new }).await.expect("capacity");
    for room_id in [generated, old] {
        assert!(handle.room(&room_id, Consistency::Linearizable).await.expect("an answer").is_some(), "{room_id}");
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn reservation_limit_per_address_applies_across_shards() {
    let registry = Registry { redis: RedisServer::start(&[]), clock: Clock::manual(1_000_000) };
    let handle = registry.handle().await;
    let (near, far) = (register(&handle, "near").await, register(&handle, "far").await);
    let reserve = async |number: u8, address_hash| {
        let target = SeatTarget::Type {
            room_type: types()[usize::from(number % 2)].clone(),
            metadata: Metadata::default(),
            candidates: vec![far.server_id.clone()],
            options: "null".to_owned(),
        };
        let (seat_id, player_id) = (SeatId(number.into()), PlayerId::new(number.to_string()).expect("a valid name"));
        handle.reserve_seat(SeatRequest { seat_id, player_id, address_hash, ..request(&near, target) }).await
    };
    for number in 1..=32 {
        reserve(number, 7).await.expect("within the limit");
    }
    let refused = reserve(33, 7).await;
    assert!(matches!(refused, Err(AdapterError::Rejected(Rejection::TooManyReservations))), "{refused:?}");
    reserve(34, 9).await.expect("another address");
    registry.clock.advance(Duration::from_secs(2));
    for number in 101..=132 {
        reserve(number, 7).await.expect("the earlier ones have expired");
    }
}
