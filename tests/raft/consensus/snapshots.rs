//! Tests how a node catches up when the log entries it needs are already purged.

use std::{
    io,
    net::{SocketAddr, UdpSocket},
    slice,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all},
};
use openraft::RaftMetrics;
use quinn::{AsyncUdpSocket, Runtime};
use roomraft::{
    internals::{Batch, Machine, Proposal, RaftNode, TypeConfig},
    registry::Operation,
};

use super::cluster::{
    DEADLINE, Place, has_snapshot, leader_of, places, snapshot_and_purge, start_all, stop_all, until, write,
};
use crate::files::damage_snapshot;

/// Makes one of three nodes lag: stops it while the others write entries, take a snapshot and purge their logs. Returns
/// all configurations, the running nodes, the stopped node's index and the last log index.
async fn one_far_behind() -> (Vec<Place>, Vec<RaftNode>, usize, u64) {
    let mut places = places(3);
    for place in &mut places {
        place.config.snapshots.entries_kept = 0;
    }
    let mut nodes = start_all(&places).await;
    let behind = (leader_of(&nodes).await + 1) % 3;
    nodes.remove(behind).stop().await;
    let others: Vec<_> = nodes.iter().collect();
    let mut index = 0;
    for _ in 0..50 {
        index = write(&others).await;
    }
    for node in &nodes {
        snapshot_and_purge(node, index).await;
    }
    (places, nodes, behind, index)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_follower_catches_up_from_a_snapshot() {
    let (places, mut nodes, behind, index) = one_far_behind().await;
    let node = places[behind].joined().await;
    until("it has caught up", &node, |status| status.last_applied >= index).await;
    has_snapshot(&node, index).await;
    nodes.push(node);
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_catches_up_although_the_snapshot_files_are_corrupt() {
    let (places, mut nodes, behind, index) = one_far_behind().await;
    for (_, place) in places.iter().enumerate().filter(|(at, _)| *at != behind) {
        damage_snapshot(&place.config.data_dir);
    }
    let node = places[behind].joined().await;
    until("it has caught up", &node, |status| status.last_applied >= index).await;
    has_snapshot(&node, index).await;
    nodes.push(node);
    let later = write(&nodes.iter().collect::<Vec<_>>()).await;
    for node in &nodes {
        until("all go on", node, |status| status.last_applied >= later).await;
    }
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retained_log_entries_are_limited_by_size() {
    const LOG_BYTES: u64 = 64 * 1024;
    let mut place = places(1).remove(0);
    place.config.bootstrap_expect = Some(1);
    place.config.snapshots.log_bytes = LOG_BYTES;
    let node = place.joined().await;
    let kept = place.config.snapshots.entries_kept;
    let some_is_purged = |metrics: &Metrics| metrics.purged.is_some_and(|id| id.index > 100);
    let metrics = write_until(slice::from_ref(&node), 400, "some of the log is purged", some_is_purged).await;
    let last = metrics.last_log_index.expect("entries");
    let gone = metrics.purged.expect("the same").index;
    assert!(last < kept, "by their number all {last} would be kept");
    assert!((last - gone) * 400 >= LOG_BYTES, "of {last} entries {gone} are gone");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_follower_does_not_block_log_purging() {
    let (mut places, mut disks) = (places(3), Vec::new());
    for place in &mut places {
        disks.push(Arc::new(Disk::default()));
        place.config.machine = Some(Arc::clone(&disks[disks.len() - 1]) as Arc<dyn Machine>);
        place.config.snapshots.log_bytes = 64 * 1024;
    }
    let nodes = start_all(&places).await;
    let slow = (leader_of(&nodes).await + 1) % 3;
    let slow_id = *nodes[slow].raft().node_id();
    disks[slow].is_slow.store(true, Ordering::Relaxed);
    let has_purged_more = |metrics: &Metrics| {
        let reached = metrics.replication.as_ref().and_then(|all| *all.get(&slow_id)?);
        reached.is_some() && metrics.purged > reached
    };
    let metrics = write_until(&nodes, 16_000, "what it lacks is purged", has_purged_more).await;
    disks[slow].is_slow.store(false, Ordering::Relaxed);
    let last = metrics.last_log_index.expect("entries");
    until("it has caught up", &nodes[slow], |status| status.last_applied >= last).await;
    stop_all(nodes).await;
}

/// A disk whose log syncs take two seconds while `is_slow` is set.
#[derive(Debug, Default)]
struct Disk {
    is_slow: AtomicBool,
}

impl Machine for Disk {
    fn socket(&self, listen: SocketAddr) -> Arc<dyn AsyncUdpSocket> {
        let socket = UdpSocket::bind(listen).expect("a free port");
        quinn::TokioRuntime.wrap_udp_socket(socket).expect("a socket")
    }

    fn sync_log(&self) -> BoxFuture<'static, io::Result<()>> {
        let time = Duration::from_secs(if self.is_slow.load(Ordering::Relaxed) { 2 } else { 0 });
        tokio::time::sleep(time).map(Ok).boxed()
    }
}

type Metrics = RaftMetrics<TypeConfig>;

/// Writes entries of about `bytes` bytes until the leader's metrics satisfy the predicate.
async fn write_until(nodes: &[RaftNode], bytes: usize, what: &str, wish: impl Fn(&Metrics) -> bool + Sync) -> Metrics {
    let mut written = 0;
    loop {
        let raft = nodes[leader_of(nodes).await].raft();
        let wait = raft.wait(Some(DEADLINE));
        let mut wished = std::pin::pin!(wait.metrics(&wish, what));
        let mut leads = true;
        while leads {
            let round = (0..100).map(|at| {
                let key = format!("{}-{:x<bytes$}", written + at, "");
                let command = Proposal::new(&Operation::AcquireLock { key, ttl_ms: 1 }).expect("plain data");
                raft.client_write(Batch::new([&command]).expect("plain data").at(1))
            });
            tokio::select! {
                metrics = &mut wished => return metrics.unwrap_or_else(|error| panic!("{what}: {error}")),
                results = join_all(round) => leads = results.iter().all(Result::is_ok),
            }
            written += 100;
        }
    }
}
