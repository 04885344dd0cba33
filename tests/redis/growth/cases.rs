//! What `raise-shards` refuses, and what it does when Redis fails.

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    internals::{RoomImport, SleepRule, import_room, internal_registry},
    model::{RoomClaim, RoomQuery, RoomTypeSpec},
    redis::RedisOptions,
};
use test_support::{command::run, redis::RedisServer, wait::until};

use super::guilds::{Host, guild, guild_type, keys, options, raise, snapshot};
use crate::{
    handles::{assert_refused, connected},
    redis_setups::documented_user,
};

async fn sleeping(count: usize) -> (RedisServer, RedisOptions, Host) {
    let redis = RedisServer::start(&[]);
    let options = RedisOptions { urls: vec![documented_user(&redis, &[])], ..options(&redis) };
    let host = Host::start("a", options.clone()).await;
    host.create_sleeping(count).await;
    (redis, options, host)
}

async fn replace(host: &Host, number: usize) {
    let import = RoomImport {
        server: host.server.clone(),
        room_id: guild(number),
        room_type: guild_type(),
        spec: RoomTypeSpec::default(),
        is_locked: false,
        may_replace: true,
    };
    import_room(&host.adapter, import, &snapshot(&guild(number), 2)).await.unwrap();
}

fn for_keys(redis: &RedisServer, database: &str, pattern: &str, command: &str) {
    let script = format!("for _, key in ipairs(redis.call('keys', ARGV[1])) do redis.call({command}) end");
    assert_eq!(redis.cli(&["-n", database, "eval", &script, "0", pattern]).trim(), "");
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn command_takes_only_a_multiple_for_an_existing_registry() {
    let redis = RedisServer::start(&[]);
    let assert_ends = |count, code, words: &str| {
        let ended = run(&["raise-shards", count, "--redis-url", &redis.url()]);
        let output = ended.stdout + &ended.stderr;
        assert!(ended.code == Some(code) && output.contains(words), "{output}");
    };
    assert_ends("4", 1, "no registry");
    connected(RedisOptions { shards: 2, ..options(&redis) }).await;
    assert_ends("1", 1, "cannot be lowered");
    assert_ends("3", 1, "a multiple of 2");
    assert_ends("128", 2, "64");
    assert_refused(RedisOptions { shards: 4, ..options(&redis) }, "raise-shards 4").await;
    assert_ends("4", 0, "per room type: 4");
    for shards in [2, 4] {
        connected(RedisOptions { shards, ..options(&redis) }).await;
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn sleeping_rooms_move_unchanged() {
    let (redis, options, host) = sleeping(450).await;
    let rooms = async || host.adapter.rooms(&RoomQuery::default(), Consistency::Linearizable).await.unwrap();
    let before = rooms().await;
    raise(&options, 4).await.unwrap();
    assert_eq!(rooms().await, before);
    assert!((0..4).all(|shard| keys(&redis, &format!("*#{shard}}}:snap:*")).len() > 100));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn awake_rooms_stay_unique_and_move_in_a_later_run() {
    let (redis, options, host) = sleeping(8).await;
    host.wake_by_timer(8).await;
    let first = raise(&options, 4).await.unwrap();
    assert_eq!((first.moved, first.remaining), (0, 6));
    for_keys(&redis, "0", "dist:{name:*", "'del', key");
    for number in 0..8 {
        host.create(number).await.expect_err("it exists");
        replace(&host, number).await;
    }
    let second = raise(&options, 4).await.unwrap();
    assert_eq!((second.moved, second.remaining, keys(&redis, "*}:room:*").len()), (6, 0, 8));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn new_shards_know_that_their_type_sleeps() {
    let (redis, options, host) = sleeping(0).await;
    internal_registry(&host.adapter)
        .unwrap()
        .declare_sleep(&host.server, &guild_type(), SleepRule::Keep)
        .await
        .unwrap();
    raise(&options, 4).await.unwrap();
    for number in 0..8 {
        let room = host.create(number).await.unwrap();
        host.adapter.save_snapshot(room.epoch, &snapshot(&room.room_id, 1)).await.unwrap();
    }
    host.adapter.unregister_server(&host.server).await.unwrap();
    assert_eq!(keys(&redis, "*}:snap:*").len(), 8);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn servers_finish_an_interrupted_move() {
    let (redis, options, _host) = sleeping(8).await;
    // Without the name keys, the command fails in the middle of its first move.
    redis.cli(&["acl", "setuser", "default", "resetkeys", "~dist:{servers}*", "~dist:{guild*"]);
    raise(&RedisOptions { urls: vec![redis.url()], ..options }, 2).await.expect_err("it is refused");
    let counts = || (keys(&redis, "*#0}:room:*").len(), keys(&redis, "*#1}:room:*").len());
    until("a tick", async || if counts() == (7, 1) { Ok(()) } else { Err(counts()) }).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn no_room_moves_to_a_full_master() {
    let (redis, options, _host) = sleeping(8).await;
    redis.cli(&["config", "set", "maxmemory", "1"]);
    assert!(raise(&options, 2).await.unwrap_err().to_string().contains("full"));
    assert_eq!(keys(&redis, "*#0}:snap:*").len(), 8);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn count_returns_after_the_servers_slot_is_lost() {
    let (redis, options, host) = sleeping(8).await;
    raise(&options, 4).await.unwrap();
    host.adapter.disconnect().await.unwrap();
    for_keys(&redis, "0", "dist:{servers}*", "'del', key");
    let host = Host::start("b", options).await;
    until("the count", async || {
        host.adapter.heartbeat(&host.server).await.unwrap();
        let count = redis.cli(&["get", "dist:{servers}:shards_per_type"]);
        if count.trim() == "4" { Ok(()) } else { Err(count) }
    })
    .await;
    assert_eq!(host.wake_by_timer(8).await.len(), 8);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn rerun_removes_old_copies_after_a_failover_but_no_other_room() {
    let (redis, options, host) = sleeping(8).await;
    for_keys(&redis, "0", "*#0}:*", "'copy', key, key, 'db', 1");
    raise(&options, 2).await.unwrap();
    let moved: Vec<_> = (0..8).filter(|n| !keys(&redis, &format!("*#1}}:room:{}", guild(*n))).is_empty()).collect();
    let wake = async |number| {
        let room = host.find(number).await.unwrap().room_epoch();
        host.adapter.claim_room(RoomClaim { claimant: host.server.clone(), room }).await.unwrap()
    };
    options.clock.advance(std::time::Duration::from_secs(1));
    host.save_and_sleep(&wake(moved[0]).await, 2).await;
    host.adapter.unregister_room(&wake(moved[1]).await.room_epoch(), "over").await.unwrap();
    host.create(moved[1]).await.unwrap();
    for_keys(&redis, "1", "*", "'copy', key, key, 'db', 0, 'replace'");
    assert_eq!(raise(&options, 2).await.unwrap().conflicts, [guild(moved[1])]);
    assert_eq!((keys(&redis, "*}:room:*").len(), host.version(&guild(moved[0])).await), (9, Some(2)));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn rerun_removes_old_copies_that_a_timer_has_woken() {
    let (redis, options, host) = sleeping(8).await;
    for_keys(&redis, "0", "*#0}:*", "'copy', key, key, 'db', 1");
    raise(&options, 2).await.unwrap();
    for_keys(&redis, "1", "*", "'copy', key, key, 'db', 0, 'replace'");
    assert!(host.wake_by_timer(20).await.len() >= 8);
    assert_eq!((raise(&options, 2).await.unwrap().remaining, keys(&redis, "*}:room:*").len()), (0, 8));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn room_from_a_dump_before_the_raise_can_be_replaced() {
    let mut redis = RedisServer::start(&[]);
    let options = options(&redis);
    let host = Host::start("a", options.clone()).await;
    host.create_sleeping(8).await;
    redis.cli(&["save"]);
    raise(&options, 4).await.unwrap();
    host.adapter.heartbeat(&host.server).await.unwrap();
    redis.kill();
    redis.restart();
    for number in 0..8 {
        replace(&host, number).await;
        assert_eq!(host.version(&guild(number)).await, Some(2));
    }
    assert_eq!(keys(&redis, "*}:room:*").len(), 8);
}
