//! The Raft backend: clusters of nodes in this process, talking over loopback.

use std::{net::SocketAddr, sync::LazyLock, time::Duration};

use roomraft::{
    contract::Backend,
    model::ServerId,
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
};
use tempfile::TempDir;
use test_support::ports::free_address;

/// The cluster secret. All cases share it, because deriving its key takes more CPU time than a typical case.
pub static SECRET: LazyLock<ClusterSecret> =
    LazyLock::new(|| ClusterSecret::parse("the secret of the contract's clusters").unwrap());

/// Sets up a single-node cluster, and a spare node that may join it.
pub async fn start_one() -> Backend {
    let folder = tempfile::tempdir().unwrap();
    let address = free_address();
    let handle = node(&folder, "only", address, &[]);
    let spare = node(&folder, "spare", free_address(), &[address]);
    Backend::new([handle], spare).keep(folder)
}

/// Sets up a three-node cluster, and a spare node that may join it.
pub async fn start_three() -> Backend {
    let folder = tempfile::tempdir().unwrap();
    let addresses = [free_address(), free_address(), free_address()];
    let names = ["a", "b", "c"];
    let handles = names.iter().zip(addresses).map(|(name, listen)| node(&folder, name, listen, &addresses));
    let spare = node(&folder, "spare", free_address(), &addresses);
    Backend::new(handles, spare).keep(folder)
}

fn node(folder: &TempDir, name: &str, listen: SocketAddr, peers: &[SocketAddr]) -> RaftAdapter {
    // The lease is short enough for tests to await its expiry, but long enough for a busy machine.
    node_with_lease(folder, name, listen, peers, Duration::from_secs(2))
}

pub fn node_with_lease(
    folder: &TempDir,
    name: &str,
    listen: SocketAddr,
    peers: &[SocketAddr],
    lease: Duration,
) -> RaftAdapter {
    let data_dir = folder.path().join(name);
    let mut config = RaftConfig::new(ServerId::new(name).unwrap(), data_dir, ClusterSecurity::Secret(SECRET.clone()));
    config.listen = listen;
    config.peers = peers.iter().map(ToString::to_string).collect();
    config.lease = lease;
    let options = RaftOptions { call_max: Duration::from_secs(20), ..RaftOptions::new(config) };
    RaftAdapter::new(options)
}
