//! Sets up Redis for the contract suite: standalone servers, and a Redis Cluster of six processes.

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

/// Starts a Redis server and creates three adapters for it.
pub async fn start_one() -> Backend {
    let server = RedisServer::start(&[]);
    handles(&[server.url()], 1, identity).keep(server)
}

/// Like `start_one`, with three shards per room type. A case's servers are spread over the shards.
pub async fn start_three_shards() -> Backend {
    let server = RedisServer::start(&[]);
    handles(&[server.url()], 3, identity).keep(server)
}

/// Creates three adapters for one registry in the shared Redis Cluster.
pub async fn start_cluster() -> Backend {
    let cluster = shared_cluster();
    handles(&cluster.urls(), 1, identity).keep(cluster)
}

/// Starts a Redis server and creates three wrapped adapters for it.
pub async fn start_wrapped() -> Backend {
    let server = RedisServer::start(&[]);
    handles(&[server.url()], 1, crate::wrapper::Wrapper::new).keep(server)
}

/// Returns the Redis Cluster that concurrent cases share, since forming one takes seconds. The cluster stops when the
/// last case drops it.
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
        // The lease is short enough for tests to await its expiry, but long enough for a busy machine.
        let options = RedisOptions {
            server_ttl: Duration::from_secs(4),
            call_max: Duration::from_secs(20),
            shards,
            prefix: prefix.clone(),
            ..RedisOptions::new(urls)
        };
        wrap(RedisAdapter::new(options).accept_no_aof(true))
    };
    Backend::new([handle(), handle(), handle()], handle()).shards(usize::try_from(shards).unwrap())
}
