//! Helpers to start and query nodes that use Redis.

use serde_json::Value;
use test_support::{
    player::{CallError, Player},
    process::{Cluster, Node},
    wait::until,
};

/// Token that authorizes operator requests to the test nodes.
pub(crate) const TOKEN: &str = "a token of these tests alone";

/// Configures `count` nodes on Redis without starting them.
pub(crate) fn nodes(count: usize, urls: &[String], arguments: &[&str]) -> Cluster {
    let urls = urls.join(",");
    let adapter = ["--adapter", "redis", "--redis-url", &urls];
    let mut cluster = Cluster::new(count, &[&adapter[..], arguments].concat());
    cluster.nodes = cluster.nodes.into_iter().map(|node| node.with_variable("ROOMRAFT_OPS_TOKEN", TOKEN)).collect();
    cluster
}

/// Starts `count` nodes on Redis and waits until they are ready.
pub(crate) async fn started(count: usize, urls: &[String], arguments: &[&str]) -> Cluster {
    let mut cluster = nodes(count, urls, arguments);
    cluster.start().await;
    cluster
}

/// Sets a key in the room's state and waits for the matching state update.
pub(crate) async fn write(player: &mut Player, key: &str, value: &Value) -> Result<(), CallError> {
    player.say("$set", serde_json::json!({ "key": key, "value": value })).await?;
    while player.heard("$state").await?[key] != *value {}
    Ok(())
}

/// Waits until the node's registry lists `count` servers.
pub(crate) async fn servers(node: &Node, count: usize) {
    until(&format!("{count} servers as {} sees them", node.server_id), || async {
        let status = node.status().await?;
        let found = status["servers"].as_array().map_or(0, Vec::len);
        if found == count { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

/// Waits until the node's problem of this kind is as wanted, and returns it. It is null if there is none.
pub(crate) async fn until_problem(node: &Node, kind: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    until(kind, async || {
        let problems = node.status().await?["problems"].as_array().cloned().ok_or("no list of problems")?;
        let problem = problems.into_iter().find(|problem| problem["kind"] == kind).unwrap_or_default();
        if is_wanted(&problem) { Ok(problem) } else { Err(problem.to_string()) }
    })
    .await
}

pub(crate) async fn until_logged(node: &Node, text: &str) {
    until(text, async || if node.log().contains(text) { Ok(()) } else { Err(node.log_tail()) }).await;
}
