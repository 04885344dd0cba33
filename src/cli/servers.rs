//! `roomraft servers`: lists the servers that are online.

use serde_json::{Value, json};

use super::{Failure, health, output, query::Query};

pub(super) fn run(query: &Query) -> Result<(), Failure> {
    let status = query.status()?;
    health::require_registry(&status)?;
    health::warn_if_stale(&status);
    if query.json {
        output::json(&json!({ "servers": status["servers"] }));
    } else {
        table(&status["servers"]);
    }
    Ok(())
}

/// Prints a table with one row per server.
pub(super) fn table(servers: &Value) {
    let fields = ["serverId", "status", "address", "port", "roomCount", "capacity", "playerCount"];
    let header = ["server", "status", "address", "port", "rooms", "capacity", "players"];
    output::table(&header, output::rows(servers, &fields));
}
