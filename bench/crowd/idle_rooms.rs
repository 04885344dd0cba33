//! Idle rooms, registered by a separate node.

use std::sync::Arc;

use bench_support::{
    child::{self, Child},
    game_server::Stock,
    raft_node,
};
use roomraft::model::RoomType;
use serde_json::{Value, json};
use test_support::{ports::free_address, process::Cluster};

/// Registers `rooms` rooms, which exist until the child process exits.
pub fn register(cluster: &Cluster, rooms: usize) -> Child {
    let own = free_address().to_string();
    let peers: Vec<&String> = cluster.nodes.iter().map(|node| &node.listen).chain([&own]).collect();
    let folder = cluster.folder.path();
    let secret = std::fs::read_to_string(folder.join("secret")).expect("the cluster's secret");
    let number = peers.len() - 1;
    let mut child =
        Child::start(&json!({ "number": number, "peers": peers, "secret": secret.trim(), "folder": folder }));
    child.ask(rooms);
    child
}

/// Child process entry point: registers the requested number of rooms and keeps renewing its lease.
pub fn serve(role: &Value) {
    let runtime = bench_support::runtime();
    let adapter = raft_node::adapter(role);
    let room_type = RoomType::new("idle").expect("a name");
    let stock = runtime.block_on(async {
        roomraft::adapter::DistributedAdapter::connect(&*adapter).await.expect("it joins the cluster");
        Stock::start(Arc::clone(&adapter) as _, raft_node::name("idle", role), room_type).await
    });
    child::serve(|rooms| {
        runtime.block_on(stock.add(rooms.parse().expect("a number")));
        json!(rooms)
    });
}
