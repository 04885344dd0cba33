//! The rules of expiry that only Redis has: its own TTLs, its clock, and the data of older releases.

use std::time::Duration;

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    clock::Clock,
    internals::{Sleep, SleepRule, internal_registry, shifted},
    model::{NewRoom, NewServer, RoomClaim, RoomEpoch, RoomState, RoomTypeSpec, RoomUpdate, ServerEpoch},
    redis::{RedisAdapter, RedisOptions},
};
use test_support::{redis::RedisServer, wait::until};

use super::{
    side::{room_type, server_id, snapshot},
    steps::START_MS,
};

const SECOND: Duration = Duration::from_secs(1);

struct Host {
    adapter: RedisAdapter,
    server: ServerEpoch,
}

impl Host {
    async fn start(redis: &RedisServer, clock: &Clock, number: usize) -> Self {
        let (clock, server_ttl, room_ttl) = (clock.clone(), Duration::from_hours(1), SECOND * 60);
        let adapter =
            RedisAdapter::new(RedisOptions { clock, server_ttl, room_ttl, ..RedisOptions::new([redis.url()]) });
        adapter.connect().await.unwrap();
        let room_types = [(room_type(0), RoomTypeSpec::default())].into();
        let server = NewServer { room_types, ..NewServer::new(server_id(number), "127.0.0.1", 1) };
        let epoch = adapter.register_server(server).await.unwrap();
        Self { adapter, server: ServerEpoch { server_id: server_id(number), epoch } }
    }

    async fn declare(&self, rule: SleepRule) {
        internal_registry(&self.adapter).unwrap().declare_sleep(&self.server, &room_type(0), rule).await.unwrap();
    }

    async fn saved_room(&self) -> RoomEpoch {
        let room = NewRoom { state: RoomState::Live, ..NewRoom::new(room_type(0), RoomTypeSpec::default()) };
        let room = self.adapter.register_room(&self.server, room).await.unwrap().room_epoch();
        self.adapter.save_snapshot(room.epoch, &snapshot(&room.room_id, 1)).await.unwrap();
        room
    }

    async fn sleeping_room(&self) -> RoomEpoch {
        let room = self.saved_room().await;
        internal_registry(&self.adapter).unwrap().put_to_sleep(&room, 1, Sleep::new(None, None)).await.unwrap();
        room
    }

    async fn has(&self, room: &RoomEpoch) -> bool {
        self.adapter.room(&room.room_id, Consistency::Linearizable).await.unwrap().is_some()
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn redis_room_ttl_spares_only_types_that_sleep() {
    let (redis, clock) = (RedisServer::start(&[]), Clock::manual(START_MS));
    let host = Host::start(&redis, &clock, 0).await;
    for rule in [SleepRule::Keep, SleepRule::StayAwake] {
        host.declare(rule).await;
        let room = host.saved_room().await;
        clock.advance(SECOND * 60);
        assert_eq!(host.has(&room).await, rule == SleepRule::Keep);
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn only_a_timer_that_is_due_first_prevents_expiry_on_redis() {
    let (redis, clock) = (RedisServer::start(&[]), Clock::manual(START_MS));
    let host = Host::start(&redis, &clock, 0).await;
    host.declare(SleepRule::ExpireAfter(1_000)).await;
    let (due, later) = (host.saved_room().await, host.saved_room().await);
    for (room, wait_ms) in [(&due, 1_000), (&later, 1_001)] {
        internal_registry(&host.adapter)
            .unwrap()
            .put_to_sleep(room, 1, Sleep::new(Some(START_MS + wait_ms), None))
            .await
            .unwrap();
    }
    for _ in 0..3 {
        clock.advance(SECOND);
        assert_eq!((host.has(&due).await, host.has(&later).await), (true, false));
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn rooms_of_an_older_release_follow_the_declared_rule_on_redis() {
    let (redis, clock) = (RedisServer::start(&[]), Clock::manual(START_MS));
    let (old, new) = (Host::start(&redis, &clock, 0).await, Host::start(&redis, &clock, 1).await);
    let room = old.sleeping_room().await;
    for _ in 1..300 {
        old.sleeping_room().await;
    }
    // Leave the data as the scripts of format 7 write it.
    redis.cli(&["del", "dist:{x#0}:asleep_since"]);
    redis.cli(&["hset", &format!("dist:{{x#0}}:room:{}", room.room_id), "options", "$asleep 0 1000"]);
    redis.cli(&["zadd", "dist:{x#0}:due", &(START_MS + 1000).to_string(), &format!("r{}", room.room_id)]);

    new.declare(SleepRule::ExpireAfter(5_000)).await;
    clock.advance(SECOND * 5);
    let indexed = || redis.cli(&["zcard", "dist:{x#0}:asleep_since"]);
    until("the index", async || Some(indexed()).filter(|count| count.trim() == "300").ok_or(())).await;
    assert!(new.has(&room).await, "the other server has declared no rule yet");
    old.adapter.unregister_server(&old.server).await.unwrap();
    until("the expiry", async || {
        internal_registry(&new.adapter).unwrap().sleeping_room_count().await.ok().filter(|left| *left == 0).ok_or(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn redis_expires_nothing_for_a_server_that_disagrees_with_its_clock() {
    let (redis, (clock, set_error_ms)) = (RedisServer::start(&[]), shifted(Clock::system()));
    set_error_ms(-3_600_000);
    let host = Host::start(&redis, &clock, 0).await;
    host.declare(SleepRule::ExpireAfter(0)).await;
    let room = host.sleeping_room().await;
    assert!(host.has(&room).await);
    set_error_ms(0);
    assert!(!host.has(&room).await);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn unused_room_that_an_older_release_put_to_sleep_is_used_after_its_wake() {
    let redis = RedisServer::start(&[]);
    let Host { adapter, server } = Host::start(&redis, &Clock::manual(START_MS), 0).await;
    let registry = internal_registry(&adapter).unwrap();
    let room = NewRoom { state: RoomState::Live, ..NewRoom::new(room_type(0), RoomTypeSpec::default()) };
    let room = registry.register_unused_room(&server, room).await.unwrap().room_epoch();
    adapter.save_snapshot(room.epoch, &snapshot(&room.room_id, 1)).await.unwrap();
    internal_registry(&adapter).unwrap().put_to_sleep(&room, 1, Sleep::new(None, None)).await.unwrap();
    let woken = adapter.claim_room(RoomClaim { claimant: server, room }).await.unwrap();
    assert!(!registry.room_details(&woken.room_id, Consistency::Local).await.unwrap().unwrap().is_unused);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn parked_room_outlasts_the_day_that_an_older_release_gave_it() {
    let (redis, clock) = (RedisServer::start(&[]), Clock::manual(START_MS));
    let host = Host::start(&redis, &clock, 0).await;
    let (old, new) = (host.saved_room().await, host.saved_room().await);
    redis.cli(&["hset", &format!("dist:{{x#0}}:room:{}", old.room_id), "snap_by", "a call of 0.1.11"]);
    for room in [&old, &new] {
        let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
        host.adapter.update_room(room, parked).await.unwrap();
    }
    clock.advance(Duration::from_hours(25));
    assert_eq!((host.has(&old).await, host.has(&new).await), (true, false));
}
