//! The faults of the Raft store.

use std::time::Duration;

use test_support::{network::Network, process::Cluster};
use tokio::time::sleep;

use crate::{servers::Servers, wait::until};

pub async fn partition(cluster: &Cluster, network: &Network, length: Duration) {
    let leader = cluster.leader().await;
    network.cut_off(&cluster.nodes[leader].listen);
    left_behind(cluster, leader).await;
    sleep(length).await;
    network.heal();
}

pub async fn outage(cluster: &Cluster, network: &Network, length: Duration) {
    for node in &cluster.nodes {
        network.cut_off(&node.listen);
    }
    sleep(length).await;
    network.heal();
}

pub async fn lag(servers: &mut Servers, network: &Network, length: Duration) {
    let cluster = &servers.cluster;
    let follower = cluster.follower().await;
    network.cut_off(&cluster.nodes[follower].listen);
    sleep(length).await;
    let leader = left_behind(cluster, follower).await;
    servers.kill(leader);
    network.heal();
    servers.cluster.leader().await;
}

/// Waits until another node leads, and has applied entries that `server` lacks. Returns that leader.
async fn left_behind(cluster: &Cluster, server: usize) -> usize {
    until("a leader that is ahead of the node that is cut off", async || {
        for other in (0..cluster.nodes.len()).filter(|other| *other != server) {
            let (ahead, behind) = (cluster.nodes[other].status().await?, cluster.nodes[server].status().await?);
            if ahead["role"] == "leader" && ahead["last_applied"].as_u64() > behind["last_applied"].as_u64() {
                return Ok(other);
            }
        }
        Err("none".to_owned())
    })
    .await
}
