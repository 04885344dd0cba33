//! Tests fast failover on Redis. No lease expires during these tests, so a server is declared dead only if witnesses
//! report it.

use std::time::Duration;

use futures_util::future::join_all;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, EventFilter},
    internals::{DeathReport, internal_registry},
    model::{EventKind, RoomQuery, ServerEpoch, ServerStatus},
    redis::RedisOptions,
    room::{DistributedRoomManager, ManagerOptions},
};
use test_support::{
    managers::{saved_room, start_manager},
    redis::{RedisCluster, RedisServer},
    wait::{DEADLINE, until},
    witnesses::{ARGUMENTS, kill_and_play_on},
};
use tokio::time::timeout;

use crate::nodes::started;

async fn fleet(count: usize, redis: &RedisServer) -> Vec<DistributedRoomManager> {
    let redis = || RedisOptions { server_ttl: Duration::from_mins(10), ..RedisOptions::new([redis.url()]) };
    let fleet =
        join_all((0..count).map(|number| start_manager(number, redis(), ManagerOptions::default(), &["arena"])));
    let fleet = fleet.await;
    for manager in &fleet {
        // Send a heartbeat, so that the server learns the number of servers from the reply.
        manager.adapter().heartbeat(&manager.server_epoch().unwrap()).await.unwrap();
    }
    fleet
}

async fn report(witness: &DistributedRoomManager, server: &ServerEpoch, round_trip: Duration) {
    let report = DeathReport { server: server.clone(), witness: witness.options().server_id.clone(), round_trip };
    internal_registry(&**witness.adapter()).unwrap().backend_node().unwrap().report_death(report).await.unwrap();
}

async fn status(adapter: &dyn DistributedAdapter, server: &ServerEpoch) -> ServerStatus {
    adapter.server(&server.server_id).await.unwrap().unwrap().status
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_fail_over_before_the_lease_expires() {
    let redis = RedisServer::start(&[]);
    kill_and_play_on(&mut started(3, &[redis.url()], &ARGUMENTS).await, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn fast_failover_works_on_redis_cluster() {
    let redis = RedisCluster::start();
    let arguments = [&ARGUMENTS[..], &["--redis-shards", "4"]].concat();
    kill_and_play_on(&mut started(3, &redis.urls(), &arguments).await, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn server_reported_dead_stays_online_if_it_responds_via_redis() {
    let redis = RedisServer::start(&[]);
    let fleet = fleet(3, &redis).await;
    // Two servers report a live server as dead. A round trip of 500 ms gives the live server time to reply on a busy
    // machine. With a much longer round trip, the first report would expire before the second report arrives.
    let (server, round_trip) = (fleet[0].server_epoch().unwrap(), Duration::from_millis(500));
    tokio::join!(report(&fleet[1], &server, round_trip), report(&fleet[2], &server, round_trip));
    assert_eq!(status(fleet[1].adapter().as_ref(), &server).await, ServerStatus::Online);
    assert_eq!(fleet[0].server_epoch(), Some(server));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn two_death_reports_trigger_failover_in_large_fleet() {
    let redis = RedisServer::start(&[]);
    let fleet = fleet(20, &redis).await;
    for _ in 0..40 {
        saved_room(&fleet[0], "arena").await;
    }
    let (server, adapter) = (fleet[0].server_epoch().unwrap(), fleet[19].adapter());
    let token = fleet[0].adapter().acquire_lock("door", Duration::from_mins(10)).await.unwrap();
    fleet[0].adapter().disconnect().await.unwrap();
    let mut claims =
        adapter.subscribe(EventFilter::Kind(EventKind::from_name("roomraft:claimed")), None).await.unwrap();

    let earlier = ServerEpoch { epoch: roomraft::model::Epoch(server.epoch.0 - 1), ..server.clone() };
    for (witness, reported) in [(1, &earlier), (2, &earlier), (1, &server), (1, &server)] {
        report(&fleet[witness], reported, Duration::ZERO).await;
    }
    assert_eq!(status(adapter.as_ref(), &server).await, ServerStatus::Online);
    tokio::join!(report(&fleet[1], &server, Duration::ZERO), report(&fleet[2], &server, Duration::ZERO));
    assert_eq!(status(adapter.as_ref(), &server).await, ServerStatus::Offline);

    timeout(DEADLINE, claims.next()).await.expect("an event about claims");
    until("an owner for each room", async || {
        let rooms = adapter.rooms(&RoomQuery::default(), Consistency::Linearizable).await.unwrap();
        let owned = rooms.iter().filter(|room| room.server_id.as_ref().is_some_and(|owner| *owner != server.server_id));
        Some(owned.count()).filter(|count| *count == 40).ok_or("some have none")
    })
    .await;
    let lock = adapter.lock_holder("door", Consistency::Linearizable).await.unwrap();
    assert_eq!(lock.map(|lock| lock.token), token, "its lock is not released early");
}
