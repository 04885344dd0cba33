//! Starts, drains and stops while the backend or another server does not answer, in virtual time.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use roomraft::{
    adapter::{AdapterError, Consistency, DistributedAdapter, RegistryBackend},
    registry::Operation,
    room::DistributedRoomManager,
};
use serde_json::Value;
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

use crate::fixtures::{
    cluster::{Guest, bare, flaky_backend, probe_type, say, seats, serving},
    probe::Script,
    virtual_cluster::VirtualCluster,
};

const SECOND: Duration = Duration::from_secs(1);

/// Starts the first server with this many rooms.
async fn with_rooms(count: usize) -> (VirtualCluster, DistributedRoomManager) {
    let cluster = VirtualCluster::new(3, SECOND * 30).await;
    let manager = cluster.start(0).await;
    for _ in 0..count {
        manager.create(&probe_type(), Value::Null).await.expect("capacity");
    }
    (cluster, manager)
}

#[tokio::test(start_paused = true)]
async fn stop_without_its_backend_fails_only_if_a_room_loses_changes() {
    for (graceful, has_room) in [(true, false), (true, true), (false, false), (false, true)] {
        let (_, flaky) = flaky_backend();
        let backend: Arc<dyn DistributedAdapter> = Arc::clone(&flaky) as _;
        let (manager, ann) = (serving(&backend, "s1", seats(4), &Script::saving()).await, Guest::new("ann"));
        if has_room {
            ann.enter(&manager).await;
        }
        flaky.unavailable.store(true, Ordering::SeqCst);
        let stopped = manager.stop(graceful).await;
        assert_eq!(stopped.is_err(), has_room, "graceful: {graceful}, {stopped:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_a_dead_server_only_once() {
    let (cluster, source) = with_rooms(90).await;
    let healthy = cluster.start(1).await;
    cluster.start(2).await.adapter().disconnect().await.expect("in memory");
    let report = source.drain().await;
    assert_eq!(healthy.rooms().len(), 90);
    assert!(report.took < SECOND * 18, "{:?}", report.took);
}

#[tokio::test(start_paused = true)]
async fn drain_blames_no_server_for_a_stall_of_the_backend() {
    let (cluster, source) = with_rooms(30).await;
    cluster.start(1).await;
    let gate = cluster.handles[0].save_gate.get_or_init(|| Semaphore::new(0));
    let stall = async {
        sleep(SECOND * 21 / 2).await;
        gate.add_permits(1);
    };
    assert_eq!(tokio::join!(source.drain(), stall).0.moved(), 28, "only the first two have timed out");
}

#[tokio::test(start_paused = true)]
async fn stop_that_loses_its_registration_reports_its_rooms() {
    let (cluster, manager) = with_rooms(1).await;
    let handle = &cluster.handles[0];
    handle.unavailable.store(true, Ordering::SeqCst);
    timeout(SECOND, manager.stop(true)).await.expect_err("it waits for the backend");
    let room = manager.rooms().remove(0);
    let expiry = Operation::ExpireServer { server: manager.server_epoch().expect("online"), reason: String::new() };
    handle.unavailable.store(false, Ordering::SeqCst);
    handle.propose(expiry).await.expect("in memory");
    room.wait_until_ended().await;
    assert!(matches!(manager.stop(true).await, Err(AdapterError::Startup(_))));
}

#[tokio::test(start_paused = true)]
async fn hard_stop_after_a_dropped_graceful_one_deletes_no_snapshot() {
    let (cluster, manager) = with_rooms(1).await;
    let room = manager.rooms().remove(0);
    room.save().await.expect("a save");
    Guest::new("ann").enter(&manager).await;
    cluster.handles[0].save_gate.get_or_init(|| Semaphore::new(0));
    timeout(SECOND * 21 / 2, manager.stop(true)).await.expect_err("its drain has just given up");
    manager.stop(false).await.expect("a stop");
    assert!(room.has_ended());
    assert!(cluster.backend.load_snapshot(room.id()).await.expect("in memory").is_some());
}

#[tokio::test(start_paused = true)]
async fn hard_stop_waits_for_no_drain_and_fails_the_graceful_one() {
    let (cluster, manager) = with_rooms(1).await;
    cluster.handles[0].unavailable.store(true, Ordering::SeqCst);
    let mut graceful = Box::pin(manager.stop(true));
    timeout(SECOND, &mut graceful).await.expect_err("it waits for the backend");
    cluster.handles[0].unavailable.store(false, Ordering::SeqCst);
    timeout(SECOND, manager.stop(false)).await.expect("no wait").expect("a stop");
    assert!(matches!(graceful.await, Err(AdapterError::Startup(_))));
}

#[tokio::test(start_paused = true)]
async fn stop_reports_a_panic_only_if_it_comes_during_the_stop() {
    for is_earlier in [true, false] {
        let (_cluster, manager) = with_rooms(1).await;
        let ann = Guest::new("ann");
        manager.save_snapshot(&ann.enter(&manager).await.room_id).await.expect("a save");
        say(&manager, &ann, "panic", Value::Null).await;
        if is_earlier {
            manager.rooms()[0].wait_until_ended().await;
        }
        assert_eq!(manager.stop(true).await.is_ok(), is_earlier);
    }
}

#[tokio::test(start_paused = true)]
async fn stop_waits_for_no_start_and_fails_it() {
    let (backend, flaky) = flaky_backend();
    let manager = bare(&(Arc::clone(&flaky) as _), "s1", |_| {});
    flaky.silent.store(true, Ordering::SeqCst);
    let stop = async {
        sleep(SECOND).await;
        timeout(SECOND, manager.stop(true)).await.expect("no wait").expect("a stop");
        flaky.silent.store(false, Ordering::SeqCst);
    };
    let outcomes = tokio::join!(manager.start(), manager.start(), stop);
    assert!(matches!(outcomes, (Err(AdapterError::Disconnected), Err(AdapterError::Disconnected), ())));
    assert_eq!(backend.servers(Consistency::Linearizable).await.expect("in memory"), []);
}
