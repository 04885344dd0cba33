//! Deployments in different databases of one Redis, whose channels ignore the database.

use roomraft::{adapter::DistributedAdapter, redis::RedisOptions};
use test_support::redis::RedisServer;

use crate::{
    growth::guilds::{Host, options, raise},
    handles::{assert_delivered, subscribe},
    nodes::started,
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
async fn node_warns_if_only_its_database_separates_it() {
    let redis = RedisServer::start(&[]);
    let cases: [(_, &[_], _); 4] =
        [(0, &[], 0), (1, &[], 1), (2, &["--redis-prefix", "staging:"], 0), (3, &["--redis-channel", "staging"], 0)];
    for (database, flags, warnings) in cases {
        let log = started(1, &[format!("{}/{database}", redis.url())], flags).await.any().log();
        assert_eq!(log.matches("its own --redis-prefix").count(), warnings, "{log}");
    }
}
