//! The services' backlog and the idempotency keys on Redis, compared with the registry's.

use std::time::Duration;

use rand::{RngExt, SeedableRng, rngs::StdRng};
use roomraft::{
    adapter::{DistributedAdapter, MemoryAdapter, MemoryOptions},
    clock::Clock,
    internals::{
        CallChange, CallContent, CallPlaces, CallUpdate, InternalRegistry, KeyEntry, ServiceCall, StoredCall,
        internal_registry,
    },
    model::{NewRoom, NewServer, RoomId, RoomState, RoomTypeSpec, ServerEpoch},
    redis::{RedisAdapter, RedisOptions},
};
use test_support::{redis::RedisServer, wait::until};

use super::{
    side::{room_type, server_id},
    steps::START_MS,
};

fn service(number: u8) -> RoomId {
    RoomId::new(format!("service-{}", number % 2)).unwrap()
}

fn call(number: u8, server: u8) -> StoredCall {
    let content = CallContent::Request("é/\0".to_owned(), "[[],{},1e30]".into());
    let (id, sender) = (format!("id-{}", number % 8).into(), service(0));
    let call = ServiceCall { id, service: service(number), sender, created_ms: u64::MAX, content };
    StoredCall::new(call, (server > 50).then(|| server_id(usize::from(server % 3))))
}

/// Runs one operation, and returns its result with all readable state.
async fn step(registry: &dyn InternalRegistry, [kind, one, other]: [u8; 3]) -> String {
    let (service, mut claimed) = (service(one), Vec::new());
    match kind % 6 {
        0 => registry.add_calls(vec![call(one, other), StoredCall { has_failed: kind < 50, ..call(other, one) }]).await,
        1 => {
            let [all, oldest, retries, early] =
                [other % 4, other / 4 % 2, other / 8 % 3, other / 24 % 3].map(u32::from);
            registry
                .claim_calls(&service, CallPlaces { all, oldest, retries, early })
                .await
                .map(|calls| claimed = calls)
        }
        _ => {
            let change = match kind % 6 {
                2 => CallChange::Fail(format!("failure {one}")),
                3 => CallChange::Postpone(u64::from(one) * 50, format!("error {one}")),
                4 => CallChange::Renew(u64::from(other) * 50),
                _ => CallChange::Remove,
            };
            let update = CallUpdate { attempts: u32::from(one % 3), ..call(other, 0).update(change) };
            registry.update_calls(&service, vec![update]).await
        }
    }
    .unwrap();
    claimed.sort_by(|one, other| one.call.id.cmp(&other.call.id));
    let lists = (registry.list_calls(&service, false, 3).await, registry.list_calls(&service, true, 3).await);
    let (mut scanned, next) = registry.scan_calls(&service, one > 127, "").await.unwrap();
    scanned.sort_by(|one, other| one.call.id.cmp(&other.call.id));
    format!("{claimed:?} {lists:?} {scanned:?} {next:?} {:?}", registry.backlogs().await.unwrap())
}

async fn connect(server: &RedisServer, clock: &Clock) -> RedisAdapter {
    let redis = RedisAdapter::new(RedisOptions { clock: clock.clone(), ..RedisOptions::new([server.url()]) });
    redis.connect().await.unwrap();
    redis
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn backlog_on_redis_follows_the_registry() {
    let (server, clock) = (RedisServer::start(&[]), Clock::manual(START_MS));
    let memory = MemoryAdapter::new(MemoryOptions { clock: clock.clone(), ..MemoryOptions::default() });
    memory.connect().await.unwrap();
    let (redis, mut dice) = (connect(&server, &clock).await, StdRng::seed_from_u64(1));
    for number in 0..1_500 {
        let seconds = if dice.random_bool(0.03) { 15 * 24 * 3_600 } else { dice.random_range(0..2) };
        clock.advance(Duration::from_secs(seconds));
        let picks = dice.random();
        let expected = step(internal_registry(&memory).unwrap(), picks).await;
        assert_eq!(step(internal_registry(&redis).unwrap(), picks).await, expected, "step {number}: {picks:?}");
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn tick_forwards_last_calls_that_missed_the_backlog_of_a_full_redis() {
    let (redis, clock) = (RedisServer::start(&[]), Clock::manual(START_MS));
    let adapter = connect(&redis, &clock).await;
    let epoch = adapter.register_server(NewServer::new(server_id(0), "127.0.0.1", 1)).await.unwrap();
    let room = NewRoom { state: RoomState::Live, ..NewRoom::new(room_type(0), RoomTypeSpec::default()) };
    let room = adapter.register_room(&ServerEpoch { server_id: server_id(0), epoch }, room).await.unwrap();
    // A key of the wrong type fails the first attempt.
    redis.cli(&["set", "dist:{services}:call:id-0", "x"]);
    redis.cli(&["config", "set", "maxmemory", "1"]);
    let registry = internal_registry(&adapter).unwrap();
    registry.end_room(&room.room_epoch(), "over", vec![call(0, 0)]).await.unwrap();
    assert!(registry.backlogs().await.unwrap().is_empty());
    redis.cli(&["del", "dist:{services}:call:id-0"]);
    clock.advance(Duration::from_secs(5));
    let has_outbox = || redis.cli(&["exists", "dist:{x#0}:outbox"]);
    until("the tick", async || Some(has_outbox()).filter(|count| count.trim() == "0").ok_or(())).await;
    assert_eq!(registry.list_calls(&service(0), false, 9).await.unwrap(), [call(0, 0)]);
    registry.update_calls(&service(0), vec![call(0, 0).update(CallChange::Remove)]).await.unwrap();
    assert_eq!(redis.cli(&["keys", "dist:{services}*"]).trim(), "");
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn ends_of_used_rooms_enter_the_backlog_however_they_end() {
    let (redis, clock) = (RedisServer::start(&[]), Clock::manual(START_MS));
    let adapters: [&dyn DistributedAdapter; 2] = [&MemoryAdapter::default(), &connect(&redis, &clock).await];
    for adapter in adapters {
        adapter.connect().await.unwrap();
        let registry = internal_registry(adapter).unwrap();
        registry.report_room_ends(Some(&service(0))).await.unwrap();
        let epoch = adapter.register_server(NewServer::new(server_id(0), "127.0.0.1", 1)).await.unwrap();
        let server = ServerEpoch { server_id: server_id(0), epoch };
        let spec = RoomTypeSpec { metadata: [("map", "a/b")].into_iter().collect(), ..RoomTypeSpec::default() };
        let room = |state| NewRoom { state, ..NewRoom::new(room_type(0), spec.clone()) };
        let first = adapter.register_room(&server, room(RoomState::Live)).await.unwrap();
        adapter.unregister_room(&first.room_epoch(), "over").await.unwrap();
        adapter.register_room(&server, room(RoomState::Creating)).await.unwrap();
        registry.register_unused_room(&server, room(RoomState::Live)).await.unwrap();
        adapter.register_room(&server, room(RoomState::Live)).await.unwrap();
        adapter.unregister_server(&server).await.unwrap();
        clock.advance(Duration::from_secs(5));
        let list = async || registry.list_calls(&service(0), false, 9).await.unwrap();
        let ends = until("both ends", async || Some(list().await).filter(|ends| ends.len() > 1).ok_or(())).await;
        let end = |reason: &str| CallContent::RoomEnded(room_type(0), reason.to_owned(), spec.metadata.clone());
        let contents: Vec<_> = ends.into_iter().map(|stored| stored.call.content).collect();
        assert_eq!(contents, [end("over"), end("its server was unregistered")]);
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn idempotency_keys_on_redis_follow_the_registry() {
    let (server, clock) = (RedisServer::start(&[]), Clock::manual(START_MS));
    let memory = MemoryAdapter::new(MemoryOptions { clock: clock.clone(), ..MemoryOptions::default() });
    memory.connect().await.unwrap();
    let (redis, mut dice) = (connect(&server, &clock).await, StdRng::seed_from_u64(1));
    for number in 0..300 {
        clock.advance(Duration::from_mins(10 * dice.random_range(0..2)));
        let key = dice.random_range(0..3).to_string();
        let entry = KeyEntry { is_final: dice.random(), text: format!("é\0{number}").into() };
        let expected = internal_registry(&memory).unwrap().store_key(&key, entry.clone()).await.unwrap();
        assert_eq!(internal_registry(&redis).unwrap().store_key(&key, entry).await.unwrap(), expected);
    }
    let deadline_ms: u64 = server.cli(&["zscore", "dist:{idempotency:0}:expiries", "entry"]).trim().parse().unwrap();
    assert!(deadline_ms > Clock::system().wall_ms() + 3_000_000);
}
