//! A wrapper that passes on the extras keeps its backend's features.

use std::{sync::Arc, time::Duration};

use roomraft::{
    adapter::{DistributedAdapter, EventFilter, EventItem, MemoryAdapter, MemoryOptions},
    clock::Clock,
    contract::{self, Backend},
    internals::internal_registry,
    model::{DistributedEvent, EventKind, EventPayload},
    room::{DistributedRoomManager, ManagerOptions},
};
use test_support::{log::Captured, wait::DEADLINE};
use tokio::time::timeout;

use crate::wrapper::Wrapper;

const SLEEP_CASE: &str = "built_in::a_room_sleeps_until_a_join_wakes_it";
const LEASE_CASE: &str = "servers::a_lease_does_not_end_early";

fn backend(wrap: fn(MemoryAdapter) -> Wrapper) -> Backend {
    let options =
        MemoryOptions { server_ttl: Duration::from_secs(2), clock: Clock::runtime(), ..MemoryOptions::default() };
    let spare = MemoryAdapter::new(options);
    Backend::new([(); 3].map(|()| wrap(spare.sibling())), wrap(spare))
}

fn nested(inner: MemoryAdapter) -> Wrapper {
    Wrapper::new(Wrapper::new(inner))
}

fn without_forwarding(inner: MemoryAdapter) -> Wrapper {
    Wrapper { forwards: false, ..Wrapper::new(inner) }
}

async fn start_server(adapter: impl DistributedAdapter, name: &str) -> DistributedRoomManager {
    let manager =
        DistributedRoomManager::new(Arc::new(adapter), ManagerOptions::new(name, "game.example", 3000).unwrap());
    manager.start().await.unwrap();
    manager
}

#[tokio::test(start_paused = true)]
async fn nested_wrappers_around_the_in_memory_backend_pass_the_contract_suite() {
    contract::run(async || backend(nested)).await;
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "a lease of 2.5s has ended within 2")]
async fn contract_suite_fails_a_lease_that_ends_early() {
    let wrap = |inner| Wrapper { lease_excess: Duration::from_millis(500), ..Wrapper::new(inner) };
    contract::run_case(LEASE_CASE, backend(wrap)).await;
}

#[tokio::test(start_paused = true)]
async fn contract_suite_passes_a_lease_that_ends_in_its_last_tenth() {
    let wrap = |inner| Wrapper { lease_excess: Duration::from_millis(200), ..Wrapper::new(inner) };
    contract::run_case(LEASE_CASE, backend(wrap)).await;
}

#[tokio::test(start_paused = true)]
async fn contract_suite_skips_the_sleep_case_for_a_custom_adapter() {
    contract::run_case(SLEEP_CASE, backend(without_forwarding)).await;
}

#[tokio::test]
async fn server_logs_missing_features_once() {
    async fn warnings(adapter: impl DistributedAdapter) -> usize {
        let log = Captured::start();
        let manager = start_server(adapter, "s1").await;
        manager.start().await.unwrap();
        manager.stop(false).await.unwrap();
        log.lines("this adapter lacks features")
    }
    assert_eq!(warnings(MemoryAdapter::default()).await, 0);
    assert_eq!(warnings(nested(MemoryAdapter::default())).await, 0);
    assert_eq!(warnings(without_forwarding(MemoryAdapter::default())).await, 1);
    assert_eq!(warnings(Wrapper::new(without_forwarding(MemoryAdapter::default()))).await, 1);
}

/// Checks that an event for one server does not become a broadcast.
async fn check_events(handle: impl Fn() -> Wrapper) {
    let event = |kind| {
        let (kind, payload) = (EventKind::from_name(kind), EventPayload::None);
        DistributedEvent { kind, server_id: None, room_id: None, payload, timestamp: 1, revision: None }
    };
    let (recipient, sender) = (start_server(handle(), "recipient").await, start_server(handle(), "sender").await);
    let mut streams = Vec::new();
    for (server, first) in [(&recipient, "test:one"), (&sender, "test:all")] {
        streams.push((server.adapter().subscribe(EventFilter::from_pattern("test:*"), None).await.unwrap(), first));
    }
    internal_registry(&**sender.adapter())
        .unwrap()
        .send_to_server(&recipient.options().server_id, event("test:one"))
        .await
        .unwrap();
    sender.adapter().publish(event("test:all")).await.unwrap();
    for (mut stream, first) in streams {
        assert_eq!(timeout(DEADLINE, stream.next()).await.unwrap(), Some(EventItem::Event(Arc::new(event(first)))));
    }
}

#[tokio::test]
async fn events_pass_through_a_wrapper_around_the_in_memory_backend() {
    let root = MemoryAdapter::default();
    check_events(|| nested(root.sibling())).await;
}

mod on_redis {
    use roomraft::{
        internals::DeathReport,
        model::{NewServer, ServerEpoch, ServerId, ServerStatus},
        redis::{RedisAdapter, RedisOptions},
    };
    use test_support::redis::RedisServer;

    use super::*;

    fn wrapped(redis: &RedisServer) -> Wrapper {
        Wrapper::new(RedisAdapter::new(RedisOptions::new([redis.url()])))
    }

    #[tokio::test]
    #[ignore = "needs redis-server"]
    async fn events_pass_through_the_wrapper() {
        let redis = RedisServer::start(&[]);
        assert!(internal_registry(&wrapped(&redis)).unwrap().remote().is_some());
        check_events(|| wrapped(&redis)).await;
    }

    #[tokio::test]
    #[ignore = "needs redis-server"]
    async fn death_reports_reach_the_backend() {
        let redis = RedisServer::start(&[]);
        let adapter = wrapped(&redis);
        adapter.connect().await.unwrap();
        let register = async |name| {
            let server_id = ServerId::new(name).unwrap();
            let epoch = adapter.register_server(NewServer::new(server_id.clone(), "game.example", 3000)).await.unwrap();
            ServerEpoch { server_id, epoch }
        };
        let (dead, first, second) = (register("dead").await, register("first").await, register("second").await);
        let node = internal_registry(&adapter).unwrap().backend_node().unwrap();
        let report =
            |witness| node.report_death(DeathReport { server: dead.clone(), witness, round_trip: Duration::ZERO });
        tokio::try_join!(report(first.server_id), report(second.server_id)).unwrap();
        assert_eq!(adapter.server(&dead.server_id).await.unwrap().unwrap().status, ServerStatus::Offline);
    }
}
