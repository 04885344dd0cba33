//! The Redis backend: servers of the test's own, and a Redis Cluster of six processes.

use std::time::Duration;

use roomraft::{
    contract::Backend,
    redis::{RedisAdapter, RedisOptions},
};

use crate::redis_server::{RedisCluster, RedisServer};

/// Three handles of a registry in one Redis server.
pub async fn start_one() -> Backend {
    let server = RedisServer::start(&[]);
    handles(&[server.url()], 1).keep(server)
}

/// The same with three shards for each room type, over which the servers of a test are spread.
pub async fn start_three_shards() -> Backend {
    let server = RedisServer::start(&[]);
    handles(&[server.url()], 3).keep(server)
}

/// Three handles of a registry in a Redis Cluster.
pub async fn start_cluster() -> Backend {
    let cluster = RedisCluster::start();
    handles(&cluster.urls(), 1).keep(cluster)
}

fn handles(urls: &[String], shards: u32) -> Backend {
    let handle = || {
        // Short enough to wait for, long enough for a loaded machine.
        let options = RedisOptions {
            server_ttl: Duration::from_secs(2),
            call_max: Duration::from_secs(20),
            shards,
            ..RedisOptions::new(urls)
        };
        RedisAdapter::new(options)
    };
    Backend::new([handle(), handle(), handle()], handle()).shards(usize::try_from(shards).unwrap())
}
