//! A stop or a drain saves large rooms on a slow link, and goes past a master that takes none.

use std::{sync::Arc, time::Duration};

use nix::sys::signal::Signal;
use roomraft::{adapter::Consistency, game, prelude::*, room::GroupRequest};
use test_support::{
    redis::{RedisCluster, RedisServer},
    wait::{DEADLINE, until},
};
use tokio::time::timeout;

use crate::proxies::throttled;

const TYPES: [&str; 6] = ["arena", "bingo", "chess", "darts", "golf", "poker"];

#[derive(Default, Serialize, Deserialize)]
struct World {
    map: String,
}

impl Room for World {
    type Input = ();

    fn on_remote_request(&mut self, _: &mut RoomContext, _: RoomRequest) -> Result<Value, RoomError> {
        self.map = "x".repeat(400_000);
        Ok(Value::Null)
    }
}

async fn start(redis: RedisOptions) -> DistributedRoomManager {
    start_as("s1", redis).await
}

async fn start_as(server_id: &str, redis: RedisOptions) -> DistributedRoomManager {
    let options = ManagerOptions {
        server_id: server_id.parse().unwrap(),
        migration_timeout: Duration::from_secs(5),
        snapshot_interval: Duration::ZERO,
        ..ManagerOptions::default()
    };
    let manager = DistributedRoomManager::new(Arc::new(RedisAdapter::new(redis)), options);
    for name in TYPES {
        game::define::<World>(&manager, name).unwrap();
    }
    manager.start().await.unwrap();
    manager
}

/// The id of a private room does not tell its shard.
async fn large_rooms(manager: &DistributedRoomManager, room_type: &str, count: usize, private: bool) -> Vec<RoomId> {
    let mut rooms = Vec::new();
    for number in 0..count {
        let room_type = room_type.parse().unwrap();
        let room_id = if private {
            let request =
                GroupRequest { private, ..GroupRequest::new(room_type, vec![format!("p{number}").parse().unwrap()]) };
            manager.reserve(request).await.unwrap().room_id
        } else {
            manager.create(&room_type, Value::Null).await.unwrap().id().clone()
        };
        manager.request::<()>(room_id.as_str(), "fill", &Value::Null, DEADLINE).await.unwrap();
        rooms.push(room_id);
    }
    rooms
}

async fn assert_parked_whole(manager: &DistributedRoomManager, rooms: &[RoomId]) {
    for room_id in rooms {
        let saved = manager.adapter().load_snapshot(room_id).await.unwrap().expect("a snapshot");
        assert_eq!(saved.state["state"]["map"].as_str().map(str::len), Some(400_000));
        assert_eq!(manager.adapter().room(room_id, Consistency::Linearizable).await.unwrap().unwrap().server_id, None);
    }
}

/// The saves take longer than the timeout of a stop, and than the lease.
async fn assert_saved_on_a_slow_link(end: impl AsyncFnOnce(&DistributedRoomManager)) {
    let redis = RedisServer::start(&[]);
    let url = throttled(&redis, Duration::from_millis(25)).await;
    let manager = start(RedisOptions { server_ttl: Duration::from_secs(5), ..RedisOptions::new([url]) }).await;
    let rooms = large_rooms(&manager, "arena", 50, false).await;
    end(&manager).await;
    assert_parked_whole(&manager, &rooms).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn stop_goes_on_while_saves_arrive() {
    assert_saved_on_a_slow_link(async |manager| manager.stop(true).await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn drain_goes_on_while_saves_arrive() {
    assert_saved_on_a_slow_link(async |manager| assert_eq!(manager.drain().await.stayed(), 0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn drain_on_a_full_redis_keeps_rooms_whose_save_is_still_queued() {
    let redis = RedisServer::start(&[]);
    let manager = start(RedisOptions::new([throttled(&redis, Duration::from_millis(25)).await])).await;
    let rooms = large_rooms(&manager, "arena", 20, false).await;
    redis.wait_for(&["config", "set", "maxmemory", "1"], "OK");
    assert_eq!(manager.drain().await.stayed(), rooms.len());
    for room_id in rooms {
        manager.request::<()>(room_id.as_str(), "fill", &Value::Null, DEADLINE).await.unwrap();
    }
}

async fn assert_others_are_saved(fault: fn(&RedisServer)) {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    let manager = start(RedisOptions::new(redis.urls())).await;
    let (master, lost, kept) = lost_and_kept(&redis);
    let owner = |name: &str| redis.owner(&format!("{{{name}#0}}"));
    let lost_private = TYPES.into_iter().find(|name| owner(&format!("{name}$private")) == owner(lost)).unwrap();
    large_rooms(&manager, lost, 10, false).await;
    large_rooms(&manager, lost_private, 10, true).await;
    let rooms = large_rooms(&manager, kept, 10, false).await;
    fault(master);
    let error = manager.stop(true).await.unwrap_err();
    assert!(error.to_string().contains("20 rooms"), "{error}");
    assert_parked_whole(&manager, &rooms).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn silent_master_costs_no_room_of_the_others() {
    assert_others_are_saved(|master| master.signal(Signal::SIGSTOP)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn full_master_costs_no_room_of_the_others() {
    assert_others_are_saved(|master| master.wait_for(&["config", "set", "maxmemory", "1"], "OK")).await;
}

fn pause_writes(master: &RedisServer) {
    master.wait_for(&["client", "pause", "100000", "write"], "OK");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn paused_master_costs_no_room_of_the_others() {
    assert_others_are_saved(pause_writes).await;
}

/// Returns a master without the leases, a type that it has, and a type of another master.
fn lost_and_kept(redis: &RedisCluster) -> (&RedisServer, &'static str, &'static str) {
    let master = |name: &str| redis.owner(&format!("{{{name}#0}}"));
    let lost = TYPES.into_iter().find(|name| master(name) != redis.owner("{servers}")).unwrap();
    // Rooms take their turns in the order of their ids.
    let kept = TYPES.into_iter().rfind(|name| master(name) != master(lost)).unwrap();
    (&redis.servers[master(lost)], lost, kept)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn master_is_used_again_after_its_pause() {
    let redis = RedisCluster::start();
    let manager = start(RedisOptions::new(redis.urls())).await;
    let (master, lost, _) = lost_and_kept(&redis);
    let rooms = large_rooms(&manager, lost, 1, false).await;
    pause_writes(master);
    manager.save_snapshot(&rooms[0]).await.unwrap_err();
    master.wait_for(&["client", "unpause"], "OK");
    manager.stop(true).await.unwrap();
    assert_parked_whole(&manager, &rooms).await;
}

/// Starts two servers, of which the first has this many rooms of each type.
async fn source_and_target(redis: &RedisCluster, counts: [(&str, usize); 2]) -> [DistributedRoomManager; 2] {
    redis.never_fails_over();
    let source = start(RedisOptions::new(redis.urls())).await;
    for (room_type, count) in counts {
        for _ in 0..count {
            source.create(&room_type.parse().unwrap(), Value::Null).await.unwrap();
        }
    }
    [source, start_as("s2", RedisOptions::new(redis.urls())).await]
}

/// The outage lasts until the healthy rooms have moved, and then for the timeouts of two calls.
async fn assert_rooms_move_last(count: usize, fault: fn(&RedisServer), repair: fn(&RedisServer)) {
    let redis = RedisCluster::start();
    let (master, lost, kept) = lost_and_kept(&redis);
    let [source, target] = source_and_target(&redis, [(lost, count), (kept, 10)]).await;
    let stalled = source.rooms_by_type(&lost.parse().unwrap()).remove(0);
    let time_out = async || source.adapter().room(stalled.id(), Consistency::Linearizable).await.unwrap_err();
    fault(master);
    let outage = async {
        let moved = || target.rooms_by_type(&kept.parse().unwrap()).len();
        until("ten moves", async || (moved() == 10).then_some(()).ok_or_else(moved)).await;
        time_out().await;
        time_out().await;
        repair(master);
    };
    let (report, ()) = tokio::join!(source.drain(), outage);
    assert!(report.stayed() == 0 && report.moved() == count + 10, "{report:?}");
}

/// In their turns, these rooms would hold up the others for 50 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_of_a_silent_master_move_last_and_outlast_a_timeout() {
    assert_rooms_move_last(80, |master| master.signal(Signal::SIGSTOP), |master| master.signal(Signal::SIGCONT)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn even_one_room_waits_for_a_paused_master() {
    assert_rooms_move_last(1, pause_writes, |master| master.wait_for(&["client", "unpause"], "OK")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn drain_soon_gives_up_on_a_dead_master_with_few_rooms() {
    let redis = RedisCluster::start();
    let (master, lost, kept) = lost_and_kept(&redis);
    let [source, _target] = source_and_target(&redis, [(lost, 3), (kept, 3)]).await;
    let stalled = source.rooms_by_type(&lost.parse().unwrap());
    master.signal(Signal::SIGKILL);
    source.adapter().room(stalled[0].id(), Consistency::Linearizable).await.unwrap_err();
    let report = source.drain().await;
    assert!((report.moved(), report.stayed()) == (3, 3) && report.took < Duration::from_secs(15), "{report:?}");
    assert_eq!(format!("{report:?}").matches("keeps running").count(), 3, "{report:?}");
}

/// The drain would wait 90 s for the dead master.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_of_a_returning_master_do_not_wait_for_a_dead_one() {
    let redis = RedisCluster::start();
    let owner = |name: &str| redis.owner(&format!("{{{name}#0}}"));
    let (dead, lost, _) = lost_and_kept(&redis);
    let late = TYPES.into_iter().find(|name| ![owner(lost), redis.owner("{servers}")].contains(&owner(name))).unwrap();
    let paused = &redis.servers[owner(late)];
    let [source, target] = source_and_target(&redis, [(lost, 90), (late, 3)]).await;
    let room = source.rooms_by_type(&late.parse().unwrap()).remove(0);
    let time_out = async || source.adapter().room(room.id(), Consistency::Linearizable).await.unwrap_err();
    dead.signal(Signal::SIGKILL);
    pause_writes(paused);
    time_out().await;
    let outage = async {
        time_out().await;
        paused.wait_for(&["client", "unpause"], "OK");
        let moved = || target.rooms_by_type(room.room_type()).len();
        until("three moves", async || (moved() == 3).then_some(()).ok_or_else(moved)).await;
    };
    tokio::select! {
        report = source.drain() => panic!("it has not waited: {report:?}"),
        () = outage => {}
    }
}

/// A server's stop drains twice. The last saves take two timeouts of 5 s, and a wait for the shard would add 60 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn stop_does_not_wait_for_the_shard_of_rooms_that_are_frozen_already() {
    let redis = RedisCluster::start();
    let (master, lost, _) = lost_and_kept(&redis);
    let source = start(RedisOptions::new(redis.urls())).await;
    redis.never_fails_over();
    for _ in 0..60 {
        source.create(&lost.parse().unwrap(), Value::Null).await.unwrap();
    }
    master.signal(Signal::SIGKILL);
    // Without another server, the drain stops the rooms at once.
    assert_eq!(source.drain().await.stayed(), 60);
    let _target = start_as("s2", RedisOptions::new(redis.urls())).await;
    timeout(Duration::from_secs(45), source.stop(true)).await.unwrap().unwrap_err();
}
