//! Deployments in different databases of one Redis, whose channels ignore the database.

use roomraft::{
    adapter::{DistributedAdapter, EventFilter, EventItem},
    redis::RedisOptions,
};
use test_support::redis::RedisServer;

use crate::{
    growth::guilds::{Host, options, raise},
    handles::{assert_delivered, connected, event, receive, subscribe},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn raise_of_shards_stays_in_its_database() {
    let redis = RedisServer::start(&[]);
    let in_database = |number| RedisOptions { urls: vec![format!("{}/{number}", redis.url())], ..options(&redis) };
    let (production, staging) = (Host::start("s1", in_database("1")).await, Host::start("s1", in_database("2")).await);
    raise(&in_database("2"), 4).await.unwrap();

    for (host, database, count) in [(production, "1", "1"), (staging, "2", "4")] {
        // This event follows the announcement of the count.
        assert_delivered(&host.adapter, &mut subscribe(&host.adapter).await).await;
        host.adapter.heartbeat(&host.server).await.unwrap();
        assert_eq!(redis.cli(&["-n", database, "get", "dist:{servers}:shards_per_type"]).trim(), count);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn events_stay_in_their_database() {
    let redis = RedisServer::start(&[]);
    let in_database = |number| RedisOptions { urls: vec![format!("{}/{number}", redis.url())], ..options(&redis) };
    let (listener, colleague) = (connected(in_database("0")).await, connected(in_database("0")).await);
    let mut events = listener.subscribe(EventFilter::All, None).await.unwrap();

    // A script announces the server, and the adapter itself publishes the other event.
    let staging = Host::start("s1", in_database("1")).await;
    staging.adapter.publish(event(1)).await.unwrap();
    colleague.publish(event(2)).await.unwrap();
    receive(&mut events, |item| {
        let EventItem::Event(first) = item else { return false };
        assert_eq!(first.payload, event(2).payload, "{first:?}");
        true
    })
    .await;
}
