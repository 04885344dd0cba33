//! Tests how the cluster's clock behaves when the leader changes.

use std::{sync::Arc, time::Duration};

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    clock::Clock,
    internals::{raft_node, restore_backup},
    model::NewServer,
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions, RaftRole},
};
use test_support::{ports::free_address, wait::until};

use super::three_nodes::place;

/// Transfers leadership to node `next`, and waits for the transfer to complete.
async fn lead(handles: &[Arc<RaftAdapter>], next: usize) {
    let node = raft_node(&handles[next]).unwrap();
    until("the other node leads", async || {
        if node.status().role == RaftRole::Leader {
            return Ok(());
        }
        for handle in handles {
            let raft = raft_node(handle).unwrap().raft().clone();
            raft.trigger().transfer_leader(*node.raft().node_id()).await.map_err(|error| error.to_string())?;
        }
        Err(format!("{:?}", node.status()))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lock_keeps_its_ttl_when_former_leader_returns() {
    let clock = Clock::manual(1_000_000);
    let nodes = place(|options| options.clock = clock.clone());
    nodes.connect().await;
    let handles = &nodes.handles;
    assert!(handles[0].acquire_lock("first", Duration::from_mins(9)).await.unwrap().is_some());
    let first = nodes.leader().expect("a write needs a leader");
    clock.advance(Duration::from_secs(20));
    let second = (first + 1) % 3;
    lead(handles, second).await;
    let held = handles[0].acquire_lock("held", Duration::from_secs(15)).await.unwrap();
    assert!(held.is_some());
    clock.advance(Duration::from_secs(1));
    lead(handles, first).await;
    clock.advance(Duration::from_secs(13));
    assert_eq!(handles[0].acquire_lock("held", Duration::from_secs(15)).await.unwrap(), None, "after 14 of 15 seconds");
    // The lock eventually expires.
    until("the end of the lock", async || {
        clock.advance(Duration::from_secs(1));
        handles[0].acquire_lock("held", Duration::from_secs(15)).await.unwrap().ok_or("held")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_of_a_quiet_cluster_adds_at_most_ten_seconds_to_a_lock() {
    let clock = Clock::manual(1_000_000);
    let nodes = place(|options| options.clock = clock.clone());
    nodes.connect().await;
    let handles = &nodes.handles;
    let lock = async |key| handles[0].acquire_lock(key, Duration::from_secs(40)).await.unwrap();
    assert!(lock("held").await.is_some());
    let stamp = || raft_node(&handles[0]).unwrap().registry().view().now_ms();
    let first = nodes.leader().expect("a write needs a leader");
    for step in 1..=3 {
        clock.advance(Duration::from_secs(10));
        until("a newer stamp", async || (stamp() == 1_000_000 + step * 10_000).then_some(()).ok_or(stamp())).await;
    }
    clock.advance(Duration::from_secs(5));
    lead(handles, (first + 1) % 3).await;
    assert_eq!(lock("held").await, None);
    clock.advance(Duration::from_secs(10));
    assert!(lock("held").await.is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_lock_stays_visible_when_cluster_time_lags_the_wall_clock() {
    let clock = Clock::manual(1_000_000);
    let nodes = place(|options| options.clock = clock.clone());
    nodes.connect().await;
    let handles = &nodes.handles;
    assert!(handles[0].acquire_lock("first", Duration::from_secs(9)).await.unwrap().is_some());
    let first = nodes.leader().expect("a write needs a leader");
    // Let 5 s pass without a write. The next leader resumes cluster time from the last timestamp in the log, so cluster
    // time then lags behind the wall clock.
    clock.advance(Duration::from_secs(5));
    lead(handles, (first + 1) % 3).await;
    assert!(handles[0].acquire_lock("held", Duration::from_secs(3)).await.unwrap().is_some());
    for handle in handles {
        let held = handle.lock_holder("held", Consistency::Linearizable).await.unwrap();
        assert!(held.is_some_and(|held| held.left > Duration::from_secs(2)), "{held:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_clock_at_bootstrap_does_not_skew_later_timestamps() {
    const NOW_MS: u64 = 1_800_000_000_000;
    let security = ClusterSecurity::Secret(ClusterSecret::parse("the secret of these tests' nodes").unwrap());
    for wrong_ms in [5_000, NOW_MS * 2] {
        let folder = tempfile::tempdir().unwrap();
        let start = async |name: &str, wall_ms| {
            let config = RaftConfig::new("s1".parse().unwrap(), folder.path().join(name), security.clone());
            let options = RaftOptions::new(RaftConfig { listen: free_address(), ..config });
            let node = RaftAdapter::new(RaftOptions { clock: Clock::manual(wall_ms), ..options });
            node.connect().await.unwrap();
            node
        };
        let founder = start("data", wrong_ms).await;
        founder.acquire_lock("held", Duration::from_mins(1)).await.unwrap().unwrap();
        founder.disconnect().await.unwrap();

        let node = start("data", NOW_MS).await;
        node.register_server(NewServer::new("s1".parse().unwrap(), "127.0.0.1", 1)).await.unwrap();
        assert_eq!(node.servers(Consistency::Local).await.unwrap()[0].last_heartbeat, NOW_MS);
        let (mut pieces, mut bytes, file) = (node.backup().await.unwrap(), Vec::new(), folder.path().join("backup"));
        while let Some(piece) = pieces.recv().await {
            bytes.extend(piece.unwrap());
        }
        std::fs::write(&file, bytes).unwrap();
        assert_eq!(restore_backup(&file, &folder.path().join("restored"), NOW_MS).unwrap().as_of, NOW_MS);

        for node in [node, start("restored", NOW_MS).await] {
            let held = node.lock_holder("held", Consistency::Linearizable).await.unwrap();
            assert_eq!(held.unwrap().left, Duration::from_mins(1));
            node.disconnect().await.unwrap();
        }
    }
}
