//! `roomraft status`: shows the status of a node, its cluster and the registered servers.

use clap::Args;
use serde_json::Value;

use super::{Failure, health, output, query::Query, servers};

#[derive(Debug, Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    query: Query,
    /// Exit with 0 if the cluster is healthy, 3 if it is degraded, and 1 if it is unavailable through this node
    #[arg(long)]
    check: bool,
}

pub(super) fn run(Arguments { query, check }: &Arguments) -> Result<(), Failure> {
    let status = query.status()?;
    if query.json {
        output::json(&status);
    } else {
        print(&status);
    }
    if *check {
        return health::check(&status);
    }
    health::warn_if_stale(&status);
    Ok(())
}

fn print(status: &Value) {
    let raft: &[_] = if status["adapter"] == "raft" {
        &["role", "leader", "quorum", "term", "last_applied", "cluster_id"]
    } else {
        &[]
    };
    let fields = ["server_id", "adapter"].iter().chain(raft).chain(&["version", "data_format"]);
    output::table(&["", ""], fields.map(|field| vec![(*field).to_owned(), output::cell(&status[*field])]));
    let registry_error = status["registry_error"].as_str();
    match registry_error {
        Some(error) => output::line(&format!("rooms, players and servers are unknown: {error}")),
        None => print_counts(status),
    }
    if status["members"].as_array().is_some_and(|members| !members.is_empty()) {
        output::line("\nmembers");
        let fields = ["server_id", "addr", "voter", "reachable", "lag", "node_id"];
        output::table(
            &["server", "address", "voter", "reachable", "lag", "node id"],
            output::rows(&status["members"], &fields),
        );
    }
    if registry_error.is_none() {
        output::line("\nservers");
        servers::table(status);
    }
    let problems = health::problems(status);
    if !problems.is_empty() {
        output::line(&format!("\nproblems\n {}", problems.join("\n ")));
    }
}

fn print_counts(status: &Value) {
    // A player in two rooms counts twice.
    for (count, name) in [("rooms", "rooms"), ("players", "seats taken")] {
        let total = &status[count]["total"];
        let local = &status[count]["local"];
        output::line(&format!("{name}: {total} in all, {local} on this server"));
    }
    if let Some(bytes) = status["store"]["bytes"].as_u64()
        && let Some(quota) = status["store"]["quota_bytes"].as_u64()
    {
        output::line(&format!("store: {} of {} MB", bytes / 1_000_000, quota / 1_000_000));
    }
    if let Some(relayed) = status["players"]["relayed"].as_u64().filter(|relayed| *relayed > 0) {
        output::line(&format!("{relayed} players are connected here and relayed to other servers"));
    }
}
