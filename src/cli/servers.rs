//! `roomraft servers`: lists the servers that are online.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{Failure, health, output, query::Query};
use crate::model::{ServerLoad, encoding::server_keys::LOAD};

pub(super) fn run(query: &Query) -> Result<(), Failure> {
    let status = query.status()?;
    health::require_registry(&status)?;
    health::warn_if_stale(&status);
    if query.json {
        output::json(&json!({ "servers": status["servers"] }));
    } else {
        table(&status);
    }
    Ok(())
}

/// Prints a table with one row per server.
pub(super) fn table(status: &Value) {
    let mut servers = status["servers"].clone();
    // Without a quorum nobody can change the registry, so it still lists dead servers as online.
    for server in servers.as_array_mut().into_iter().flatten().filter(|_| status["quorum"] == false) {
        let mut members = status["members"].as_array().into_iter().flatten();
        let answers = members.any(|member| member["server_id"] == server["serverId"] && member["reachable"] == true);
        server["status"] = if answers { "paused" } else { "unreachable" }.into();
        if !answers {
            server["metadata"] = Value::Null;
        }
    }
    let fields = ["serverId", "status", "address", "port", "roomCount", "capacity", "playerCount"];
    let header = ["server", "status", "address", "port", "rooms", "capacity", "seats", "busy", "memory"];
    let loads = servers.as_array().into_iter().flatten().map(|server| load_cells(&server["metadata"][LOAD]));
    output::table(&header, output::rows(&servers, &fields).zip(loads).map(|(row, load)| [row, load].concat()));
}

fn load_cells(load: &Value) -> Vec<String> {
    let load = ServerLoad::deserialize(load).ok();
    let busy = load.map(|load| format!("{:.0}%", load.utilisation * 100.0));
    let memory =
        load.and_then(|load| Some(format!("{}/{}MiB", load.memory_bytes? >> 20, load.memory_limit_bytes? >> 20)));
    [busy, memory].map(|text| output::cell(&json!(text))).into()
}
