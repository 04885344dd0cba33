//! Derives the cluster's health from one node's `/status`.

use serde_json::Value;

use super::{Failure, output};
use crate::util::printable;

/// Fails if the cluster is unavailable or degraded.
pub(super) fn check(status: &Value) -> Result<(), Failure> {
    if let Some(problem) = missing_quorum(status) {
        return Err(Failure::Fault(format!("unavailable: {problem}")));
    }
    require_registry(status)?;
    if !list(status, "servers").any(|server| server["status"] == "online") {
        return Err(Failure::Fault("unavailable: no server takes players".to_owned()));
    }
    let members = list(status, "members").filter_map(|member| member_problem(member, status));
    let failing = list(status, "problems").filter(|problem| fails_check(problem)).map(describe);
    let problems: Vec<_> = members.chain(failing).collect();
    if problems.is_empty() { Ok(()) } else { Err(Failure::Degraded(format!("degraded: {}", problems.join("; ")))) }
}

/// Describes the problems of rooms and servers, each with its section of the runbook on a second line.
pub(super) fn problems(status: &Value) -> Vec<String> {
    let section =
        |problem: &Value| problem["runbook"].as_str().map(|path| format!("\n   see {}", printable::line(path)));
    list(status, "problems").map(|problem| describe(problem) + &section(problem).unwrap_or_default()).collect()
}

/// The node decides, since it may be newer than this command.
fn fails_check(problem: &Value) -> bool {
    problem["failsCheck"] != false
}

fn describe(problem: &Value) -> String {
    let names = |field| list(problem, field).map(output::cell).collect::<Vec<_>>().join(", ");
    let count = problem["count"].as_u64().filter(|count| *count > 1);
    let facts = [
        ("type", problem["room_type"].as_str().map_or_default(printable::line)),
        ("affected:", count.map_or_default(|count| count.to_string())),
        ("rooms", names("rooms")),
        ("on", names("servers")),
    ];
    let facts = facts.iter().filter(|(_, value)| !value.is_empty()).map(|(label, value)| format!(" [{label} {value}]"));
    let kind = output::cell(&problem["kind"]);
    let message = output::cell(&problem["message"]);
    format!("{kind}{}: {message}", facts.collect::<Vec<_>>().concat())
}

/// Fails if the node could not read the registry. In that case `status` contains empty lists, which could be mistaken
/// for an empty cluster.
pub(super) fn require_registry(status: &Value) -> Result<(), Failure> {
    let unreadable = |error| Err(Failure::Fault(format!("the node cannot read the registry: {error}")));
    status["registry_error"].as_str().map_or(Ok(()), unreadable)
}

pub(super) fn warn_if_stale(status: &Value) {
    if let Some(problem) = missing_quorum(status) {
        output::error(&format!("warning: {problem}, so what it shows may be out of date"));
    }
}

fn missing_quorum(status: &Value) -> Option<String> {
    let problem = if status["adapter"] != "raft" {
        "the node does not reach its backend"
    } else if status["cluster_id"].is_null() {
        "the node waits for its cluster to form"
    } else {
        "the node reaches no leader with a majority"
    };
    let silent = list(status, "members").filter(|member| member["voter"] == true && member["reachable"] != true);
    let silent: Vec<_> = silent.map(|voter| output::cell(&voter["server_id"])).collect();
    let awaited = if silent.is_empty() { String::new() } else { format!(" (it waits for {})", silent.join(" or ")) };
    (status["quorum"] != true).then(|| format!("{problem}{awaited}"))
}

fn member_problem(member: &Value, status: &Value) -> Option<String> {
    let name = output::cell(&member["server_id"]);
    if member["reachable"] != true {
        return Some(format!("{name} does not answer at {}", output::cell(&member["addr"])));
    }
    let is_online = list(status, "servers").any(|server| server["serverId"] == member["server_id"]);
    (!is_online).then(|| format!("{name} takes no players: it is drained, starting or has lost its lease"))
}

fn list<'a>(status: &'a Value, field: &str) -> impl Iterator<Item = &'a Value> {
    status[field].as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with(pointer: &str, value: Value) -> Result<(), Failure> {
        let mut status = json!({
            "quorum": true, "registry_error": null, "problems": [],
            "members": [{ "server_id": "s1", "reachable": true }],
            "servers": [{ "serverId": "s1", "status": "online" }],
        });
        *status.pointer_mut(pointer).unwrap() = value;
        check(&status)
    }

    #[test]
    fn health_check_distinguishes_healthy_from_degraded_and_unavailable() {
        assert!(with("/quorum", json!(true)).is_ok());
        assert!(matches!(with("/problems", json!([{ "failsCheck": true }])), Err(Failure::Degraded(_))));
        assert!(matches!(with("/members/0/reachable", json!(false)), Err(Failure::Degraded(_))));
        assert!(matches!(with("/members/0/server_id", json!("s2")), Err(Failure::Degraded(_))));
        assert!(matches!(with("/quorum", json!(false)), Err(Failure::Fault(_))));
        assert!(matches!(with("/registry_error", json!("timeout")), Err(Failure::Fault(_))));
        assert!(matches!(with("/servers/0/status", json!("draining")), Err(Failure::Fault(_))));
    }

    #[test]
    fn node_decides_which_problems_fail_the_check() {
        let passes = |problem| with("/problems", json!([problem])).is_ok();
        assert!(passes(json!({ "kind": "of_a_later_release", "failsCheck": false })));
        assert!(!passes(json!({ "kind": "overloaded_server", "failsCheck": true })));
    }
}
