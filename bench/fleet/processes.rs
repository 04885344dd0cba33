//! Measures many `roomraft node` processes on one machine. The CPU time reported for the registry is the CPU time of
//! Redis or of the Raft leader.

use std::{path::Path, time::Duration};

use bench_support::{figures::count, meter::Meter};
use test_support::{
    process::{Cluster, Node},
    redis::RedisServer,
};
use tokio::time::sleep;

use crate::{
    Rows,
    players::{ARENA, Crowd},
    usage::{counts_per_join, reset_counts},
};

/// Joins per second for the cost measurement and the latency measurement.
const RATES: [usize; 2] = [25, 100];
/// Time for the servers to become idle after startup.
const SETTLE: Duration = Duration::from_secs(4);

/// Returns the command-line arguments for a node that uses the Redis at `url`.
pub fn on_redis(url: &str) -> Vec<&str> {
    [&ARENA[..], &["--redis-url", url, "--server-ttl-ms", "2000"]].concat()
}

/// Starts three nodes at a time: each needs 64 MiB and some CPU time to derive its keys.
async fn start(servers: usize, program: Option<&Path>, arguments: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(3, arguments);
    let mut nodes = std::mem::take(&mut cluster.nodes);
    nodes.extend((4..=servers).map(|number| cluster.another(&format!("s{number}"))));
    for mut node in nodes {
        node.program = program.map(Path::to_owned);
        cluster.nodes.push(node.with_variable("TOKIO_WORKER_THREADS", "1"));
        if cluster.nodes.len().is_multiple_of(3) || cluster.nodes.len() == servers {
            cluster.start().await;
        }
    }
    sleep(SETTLE).await;
    cluster
}

pub async fn run(backend: &str, servers: usize, program: Option<&Path>, seconds: usize) -> Rows {
    let redis = (backend == "redis").then(|| RedisServer::start(&[]));
    let url = redis.as_ref().map(RedisServer::url);
    let mut cluster = start(servers, program, &url.as_deref().map_or(ARENA.to_vec(), on_redis)).await;
    let mut others: Vec<u32> = cluster.nodes.iter().filter_map(Node::process).collect();
    let registry = match &redis {
        Some(redis) => [redis.pid()],
        None => [others.remove(cluster.leader().await)],
    };
    let meters = [Meter::start(&registry), Meter::start(&others)];
    sleep(Duration::from_secs(seconds as u64)).await;
    let [rest, others_rest] = meters.map(Meter::stop);

    reset_counts(redis.as_slice());
    let (meters, joins) = ([Meter::start(&registry), Meter::start(&others)], RATES[0] * seconds);
    let mut crowd = Crowd::join(&cluster, RATES[0], seconds, false).await;
    let [busy, others_busy] = meters.map(Meter::stop);
    let mut rows = vec![
        ("registry CPU at rest", rest.percent(), "% of a core"),
        ("CPU of another server at rest", others_rest.percent() / count(others.len()), "% of a core"),
        ("registry CPU for a join", busy.per_join(&rest, joins), "µs"),
        ("CPU of all other servers for a join", others_busy.per_join(&others_rest, joins), "µs"),
    ];
    if redis.is_some() {
        rows.extend(counts_per_join(redis.as_slice(), joins));
    }
    // Kill server 0, because it owns the first room.
    rows.extend(crowd.survive(&mut cluster, 0).await);
    cluster.start().await;
    let redirected = Crowd::join(&cluster, RATES[1], seconds / 2, true).await;
    let relayed = Crowd::join(&cluster, RATES[1], seconds / 2, false).await;
    rows.extend([
        ("median join at 25 a second", crowd.median_ms, "ms"),
        ("median join at 100 a second, redirected", redirected.median_ms, "ms"),
        ("median join at 100 a second, relayed", relayed.median_ms, "ms"),
        ("refused joins", crowd.refused + redirected.refused + relayed.refused, "in all runs"),
    ]);
    rows
}
