//! The Redis backend: servers of the test's own, and a Redis Cluster of six processes.

use std::{
    convert::identity,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use roomraft::{
    adapter::DistributedAdapter,
    contract::Backend,
    redis::{RedisAdapter, RedisOptions},
};
use test_support::redis::{RedisCluster, RedisServer};

/// Three handles of a registry in one Redis server.
pub async fn start_one() -> Backend {
    let server = RedisServer::start(&[]);
    handles(&[server.url()], 1, identity).keep(server)
}

/// Like `start_one`, with three shards per room type. A case's servers are spread over the shards.
pub async fn start_three_shards() -> Backend {
    let server = RedisServer::start(&[]);
    handles(&[server.url()], 3, identity).keep(server)
}

/// Three handles of a registry in a Redis Cluster.
pub async fn start_cluster() -> Backend {
    let cluster = shared_cluster();
    handles(&cluster.urls(), 1, identity).keep(cluster)
}

/// Three wrapped handles of a registry in one Redis server.
pub async fn start_wrapped() -> Backend {
    let server = RedisServer::start(&[]);
    handles(&[server.url()], 1, crate::wrapper::Wrapper::new).keep(server)
}

/// A cluster takes seconds to form, so cases that overlap in one process share it. The last of them stops it.
fn shared_cluster() -> Arc<RedisCluster> {
    static RUNNING: Mutex<Weak<RedisCluster>> = Mutex::new(Weak::new());
    let mut running = RUNNING.lock();
    running.upgrade().unwrap_or_else(|| {
        let cluster = Arc::new(RedisCluster::start());
        cluster.never_fails_over();
        *running = Arc::downgrade(&cluster);
        cluster
    })
}

fn handles<A: DistributedAdapter>(urls: &[String], shards: u32, wrap: fn(RedisAdapter) -> A) -> Backend {
    let prefix = format!("case-{:016x}:", rand::random::<u64>());
    let handle = || {
        // Short enough to wait for, long enough for a loaded machine.
        let options = RedisOptions {
            server_ttl: Duration::from_secs(4),
            call_max: Duration::from_secs(20),
            shards,
            prefix: prefix.clone(),
            ..RedisOptions::new(urls)
        };
        wrap(RedisAdapter::new(options))
    };
    Backend::new([handle(), handle(), handle()], handle()).without_skips().shards(usize::try_from(shards).unwrap())
}
