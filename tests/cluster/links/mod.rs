//! Half-broken networks: all servers run, and some of the links between them drop their packets.

mod fault;
mod one_gateway;
mod rule;
mod waiting;

use std::time::Duration;

use serde_json::{Value, json};
use test_support::{
    command::run,
    network::Network,
    process::{Cluster, Node},
    queues::Seeker,
    wait::until,
};

/// Starts three nodes that never redirect, and that reach each other through proxies.
async fn started(arguments: &[&str]) -> (Cluster, Network) {
    let arguments = [&["--redirect", "never"], arguments].concat();
    let (mut cluster, network) = Cluster::far_apart(3, Duration::ZERO, &arguments).await;
    cluster.start().await;
    (cluster, network)
}

/// Starts a queue, and moves it to `owner`.
async fn place_queue(cluster: &Cluster, queue: &str, owner: &Node) {
    let mut seeker = Seeker::enter(&owner.gateway, None, json!({ "queue": queue })).await.expect("a ticket");
    seeker.progress(|progress| progress["resume"].is_string()).await;
    seeker.player.call("LeaveQueue", json!({})).await.expect("it leaves");
    let room_id = format!("$queue:{queue}");
    let complaint = order_move(cluster, &room_id, owner).await;
    until("the queue on its server", async || match owner.rooms().await? {
        rooms if rooms.iter().any(|room| room["roomId"] == room_id && room["serverId"] == owner.server_id) => Ok(()),
        _ => Err(complaint.clone()),
    })
    .await;
}

/// Runs `roomraft move`, and returns its error output.
async fn order_move(cluster: &Cluster, room_id: &str, target: &Node) -> String {
    let secret = cluster.folder.path().join("secret").display().to_string();
    let order = ["move", room_id, &target.server_id, "--ops", &target.ops, "--secret-file", &secret].map(str::to_owned);
    // The proxies run on this runtime.
    let moved = tokio::task::spawn_blocking(move || run(&order.each_ref().map(String::as_str)));
    moved.await.expect("the command runs").stderr
}

/// The links that a node's status names as cut.
async fn named_links(node: &Node) -> Result<String, String> {
    let status = node.status().await?;
    let mut problems = status["problems"].as_array().into_iter().flatten();
    let problem = problems.find(|problem| problem["kind"] == "unreachable_server").unwrap_or(&Value::Null);
    Ok(problem["message"].as_str().unwrap_or_default().to_owned())
}
