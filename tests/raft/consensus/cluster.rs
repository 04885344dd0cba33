//! Helpers that start Raft clusters on free ports, with temporary data directories.

use std::{
    net::SocketAddr,
    sync::OnceLock,
    time::{Duration, Instant},
};

use roomraft::{
    adapter::EventHub,
    internals::{Batch, RaftHandle, RaftNode},
    model::ServerId,
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftConfig, RaftStatus},
    registry::Operation,
};
use tempfile::TempDir;
use test_support::ports::free_address;

/// Generous timeout that allows for a loaded machine.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

/// A node's configuration and data directory, reusable across restarts.
pub(crate) struct Place {
    pub(crate) config: RaftConfig,
    _folder: TempDir,
}

/// Returns the secret shared by all test clusters. Cached because key stretching is slow.
fn common_security() -> ClusterSecurity {
    static COMMON: OnceLock<ClusterSecurity> = OnceLock::new();
    COMMON.get_or_init(|| security("the secret of the cluster tests")).clone()
}

pub(crate) fn security(secret: &str) -> ClusterSecurity {
    ClusterSecurity::Secret(ClusterSecret::parse(secret).expect("long enough"))
}

impl Place {
    pub(crate) fn new(name: &str, listen: SocketAddr, peers: &[SocketAddr]) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let server_id = ServerId::new(name).expect("a name");
        let mut config = RaftConfig::new(server_id, folder.path().join("data"), common_security());
        config.listen = listen;
        config.peers = peers.iter().map(ToString::to_string).collect();
        Self { config, _folder: folder }
    }

    pub(crate) async fn start(&self) -> RaftNode {
        RaftNode::start(self.config.clone(), EventHub::default()).await.expect("the node starts")
    }

    pub(crate) async fn joined(&self) -> RaftNode {
        let node = self.start().await;
        joined(&node).await;
        node
    }
}

/// Configures `count` nodes that list each other as peers.
pub(crate) fn places(count: usize) -> Vec<Place> {
    let addresses: Vec<_> = (0..count).map(|_| free_address()).collect();
    let place = |at: usize| Place::new(&format!("s{}", at + 1), addresses[at], &addresses);
    (0..count).map(place).collect()
}

/// Starts all nodes, and waits until each sees a leader and the full membership.
pub(crate) async fn start_all(places: &[Place]) -> Vec<RaftNode> {
    let mut nodes = Vec::new();
    for place in places {
        nodes.push(place.start().await);
    }
    for node in &nodes {
        joined(node).await;
    }
    for node in &nodes {
        until("every node sees a leader and all members", node, |status| {
            status.leader.is_some() && status.members.len() == places.len()
        })
        .await;
    }
    nodes
}

pub(crate) async fn joined(node: &RaftNode) -> String {
    tokio::time::timeout(DEADLINE, node.joined()).await.expect("in time").expect("it becomes a member").to_string()
}

/// Waits until a node's status satisfies the predicate.
pub(crate) async fn until(what: &str, node: &RaftNode, wish: impl Fn(&RaftStatus) -> bool) -> RaftStatus {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let status = node.status();
        if wish(&status) {
            return status;
        }
        assert!(Instant::now() < deadline, "{what}: {status:?}");
        pause().await;
    }
}

/// Waits until a condition holds.
pub(crate) async fn eventually(what: &str, holds: impl Fn() -> bool) {
    test_support::wait::until(what, async || holds().then_some(()).ok_or(false)).await;
}

/// Sleeps between two polls of a condition.
pub(crate) async fn pause() {
    tokio::time::sleep(Duration::from_millis(5)).await;
}

/// Writes one command through the leader and returns its log index.
pub(crate) async fn write(nodes: &[&RaftNode]) -> u64 {
    write_batch(nodes, crate::rooms::batch(&[Operation::Tick])).await
}

/// Like [`write`], for any commands. They may be applied twice.
pub(crate) async fn write_batch(nodes: &[&RaftNode], batch: Batch) -> u64 {
    let deadline = Instant::now() + DEADLINE;
    loop {
        for node in nodes {
            let raft: &RaftHandle = node.raft();
            let written = tokio::time::timeout(Duration::from_secs(2), raft.client_write(batch.clone())).await;
            if let Ok(Ok(response)) = written {
                return response.log_id.index;
            }
        }
        assert!(Instant::now() < deadline, "nobody takes a write");
        pause().await;
    }
}

/// Makes a Raft snapshot that includes entry `index`, and purges the log up to it.
pub(crate) async fn snapshot_and_purge(node: &RaftNode, index: u64) {
    until("the entry is applied", node, |status| status.last_applied >= index).await;
    node.registry().save(node.registry().state()).await.expect("written");
    has_snapshot(node, index).await;
    node.raft().trigger().purge_log(index).await.expect("it runs");
    let wait = node.raft().wait(Some(DEADLINE));
    wait.metrics(|metrics| metrics.purged.is_some_and(|id| id.index >= index), "purged").await.expect("it is purged");
}

pub(crate) async fn has_snapshot(node: &RaftNode, index: u64) {
    let wait = node.raft().wait(Some(DEADLINE));
    wait.metrics(|metrics| metrics.snapshot.is_some_and(|id| id.index >= index), "a snapshot")
        .await
        .expect("there is a snapshot");
}

/// Waits for a leader and returns its index in `nodes`.
pub(crate) async fn leader_of(nodes: &[RaftNode]) -> usize {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let leads = |node: &RaftNode| node.status().role == roomraft::raft::RaftRole::Leader;
        if let Some(at) = nodes.iter().position(leads) {
            return at;
        }
        assert!(Instant::now() < deadline, "nobody leads");
        pause().await;
    }
}

pub(crate) async fn stop_all(nodes: Vec<RaftNode>) {
    for node in nodes {
        node.stop().await;
    }
}
