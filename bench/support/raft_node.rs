//! Runs Raft nodes in child processes. Each child receives its configuration (its "role") as JSON.

use std::{
    net::UdpSocket,
    path::{Path, PathBuf},
    sync::Arc,
};

use roomraft::{
    adapter::DistributedAdapter,
    model::ServerId,
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::child::{self, Child};

/// A Raft cluster whose nodes are child processes that call [`serve`].
pub struct RaftCluster {
    pub nodes: Vec<Child>,
    roles: Vec<Value>,
    folder: TempDir,
}

impl RaftCluster {
    /// Starts `count` nodes and waits until all have joined the cluster.
    pub fn start(count: usize) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let roles = roles(count, folder.path());
        let mut cluster = Self { nodes: roles.iter().map(Child::start).collect(), roles, folder };
        cluster.statuses();
        cluster
    }

    /// Sends a command to every node before reading any reply, so that the nodes work concurrently. Returns the
    /// replies.
    pub fn ask_all(&mut self, command: impl Fn(usize) -> Value) -> Vec<Value> {
        for (number, node) in self.nodes.iter_mut().enumerate() {
            node.order(command(number));
        }
        self.nodes.iter_mut().map(Child::answer).collect()
    }

    /// Returns each node's `leader`, `applied` index and `quorum` flag.
    pub fn statuses(&mut self) -> Vec<Value> {
        self.ask_all(|_| json!("status"))
    }

    /// Starts a node that was killed.
    pub fn restart(&mut self, number: usize) {
        self.nodes[number] = Child::start(&self.roles[number]);
    }

    pub fn name(&self, number: usize) -> String {
        name("server", &self.roles[number])
    }

    pub fn data_directory(&self, number: usize) -> PathBuf {
        self.folder.path().join(self.name(number))
    }
}

/// Runs a node of a [`RaftCluster`] until the parent exits. `answer` handles the benchmark's own commands.
pub fn serve(role: &Value, mut answer: impl AsyncFnMut(Arc<RaftAdapter>, Value) -> Value) {
    let (runtime, adapter) = (crate::runtime(), adapter(role));
    runtime.block_on(adapter.connect()).expect("the node joins its cluster");
    child::serve(|line| {
        let command: Value = serde_json::from_str(line).expect("the parent writes JSON");
        if command != "status" {
            return runtime.block_on(answer(Arc::clone(&adapter), command));
        }
        let status = adapter.status().expect("the node is connected");
        json!({ "leader": status.leader, "applied": status.last_applied, "quorum": status.quorum })
    });
}

/// Builds the JSON configurations of `count` nodes, with free ports and data directories under `folder`.
pub fn roles(count: usize, folder: &Path) -> Vec<Value> {
    let sockets: Vec<UdpSocket> = (0..count).map(|_| UdpSocket::bind("127.0.0.1:0").expect("a free port")).collect();
    let peers: Vec<String> =
        sockets.iter().map(|socket| socket.local_addr().expect("an address").to_string()).collect();
    let secret = ClusterSecret::generate();
    let role = |number| json!({ "number": number, "peers": peers, "secret": secret, "folder": folder });
    (0..count).map(role).collect()
}

/// Returns `stem` followed by the node's number, as in `server-0`.
pub fn name(stem: &str, role: &Value) -> String {
    format!("{stem}-{}", role["number"])
}

pub fn security(role: &Value) -> ClusterSecurity {
    ClusterSecurity::Secret(
        ClusterSecret::parse(role["secret"].as_str().expect("the parent says it")).expect("a secret"),
    )
}

/// Creates an unconnected Raft adapter from the node configuration `role`.
pub fn adapter(role: &Value) -> Arc<RaftAdapter> {
    let text = |key: &str| role[key].as_str().expect("the parent says it").to_owned();
    let name = name("server", role);
    let folder = Path::new(&text("folder")).join(&name);
    let mut node = RaftConfig::new(ServerId::new(name).expect("a name"), folder, security(role));
    let peers: Vec<String> = serde_json::from_value(role["peers"].clone()).expect("addresses");
    let own = usize::try_from(role["number"].as_u64().expect("a number")).expect("a small one");
    node.listen = peers[own].parse().expect("an address");
    if peers.len() > 1 {
        node.peers = peers;
    }
    Arc::new(RaftAdapter::new(RaftOptions::new(node)))
}
