//! Cuts one link repeatedly and measures the time to reconnect.

use std::{num::NonZeroUsize, sync::Arc, time::Duration};

use rand::RngExt;
use roomraft::{
    async_trait,
    internals::{Endpoint, Hello, Identity, Peer, StreamHandler},
    model::{NodeId, ServerId},
    quic::{ClusterSecret, ClusterSecurity},
};
use tokio::time::sleep;

use crate::{
    chance::dice,
    cluster::{Cluster, Outcome},
    layouts::link_with,
    network::{Link, address},
};

/// Simulation step sizes: [while the link is up, while the link is cut].
const STEPS_MS: [u64; 2] = [5, 100];
/// Limit on the p95 reconnect time. The limit is about half a lease period, so that an election and a heartbeat fit
/// into the other half.
const LOCAL_MAX_MS: u64 = 700;
const ROUND_TRIPS_MAX: u64 = 4;
const WAIT_MAX_MS: u64 = 60_000;

pub(crate) fn run(seed: u64, round_trip_ms: u64, cuts: NonZeroUsize) -> Outcome {
    let cluster = Cluster::new(seed, 0, 0);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let mut waits_ms = runtime.expect("a runtime without threads and files").block_on(async {
        let ends = [0, 1].map(|node| endpoint(&cluster, node));
        let peer = Peer::new(ends[0].clone(), address(1).to_string());
        tokio::spawn(keep_dialling(peer.clone()));
        let (mut draws, mut waits_ms) = (dice(seed, "cuts"), Vec::new());
        for _ in 0..=cuts.get() {
            set_link(&cluster, round_trip_ms, 0);
            waits_ms.push(pass_until(&cluster, STEPS_MS[0], "connect", || peer.is_connected()).await);
            set_link(&cluster, round_trip_ms, 1);
            pass_until(&cluster, STEPS_MS[1], "notice the cut", || !peer.is_connected()).await;
            for _ in 0..draws.random_range(0..40) {
                pass(&cluster, STEPS_MS[1]).await;
            }
        }
        // Skip the initial connection, which is not a reconnect.
        waits_ms.split_off(1)
    });
    waits_ms.sort_unstable();
    let [median, p95, p99] = [50, 95, 99].map(|percent| waits_ms[(cuts.get() - 1) * percent / 100]);
    println!("  connected after {median} ms in the median, {p95} ms at p95, {p99} ms at p99");
    let limit_ms = LOCAL_MAX_MS + ROUND_TRIPS_MAX * round_trip_ms;
    if p95 > limit_ms {
        cluster.world.fail(&format!("one connection in twenty took longer than {limit_ms} ms to come back"));
    }
    cluster.outcome(Vec::new())
}

fn endpoint(cluster: &Cluster, node: usize) -> Endpoint {
    let name = ServerId::new(format!("s{node}")).expect("a valid name");
    let identity = Identity::new(NodeId(node as u64 + 1), name, None);
    let secret = ClusterSecret::parse("the secret of simulated nodes").expect("long enough");
    let endpoint = Endpoint::on(cluster.network.socket(address(node)), identity, &ClusterSecurity::Secret(secret));
    let endpoint = endpoint.expect("a usable secret");
    endpoint.serve(Arc::new(NoStreams));
    endpoint
}

struct NoStreams;

#[async_trait]
impl StreamHandler for NoStreams {
    async fn handle(&self, _: Hello, _: quinn::SendStream, _: quinn::RecvStream) {}
}

async fn keep_dialling(peer: Peer) {
    loop {
        // Ignore the error: connection attempts fail while the link is cut.
        let _ = peer.hello().await;
        sleep(Duration::from_millis(20)).await;
    }
}

fn set_link(cluster: &Cluster, round_trip_ms: u64, cuts: u32) {
    for (from, to) in [(0, 1), (1, 0)] {
        cluster.network.change(from, to, |link| *link = Link { cuts, ..link_with(round_trip_ms) });
    }
}

/// Returns how many milliseconds have passed.
async fn pass_until(cluster: &Cluster, step_ms: u64, action: &str, is_done: impl Fn() -> bool) -> u64 {
    let mut waited_ms = 0;
    while !is_done() {
        assert!(waited_ms < WAIT_MAX_MS, "the node did not {action} within {WAIT_MAX_MS} ms");
        pass(cluster, step_ms).await;
        waited_ms += step_ms;
    }
    waited_ms
}

async fn pass(cluster: &Cluster, ms: u64) {
    let now_ms = cluster.world.now_ms() + ms;
    cluster.world.set_now_ms(now_ms);
    cluster.network.deliver(now_ms * 1_000);
    sleep(Duration::from_millis(ms)).await;
}
