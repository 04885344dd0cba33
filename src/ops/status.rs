//! `GET /status`: reports this node's view of the cluster, including its servers and its room and player counts.

use std::time::Duration;

use axum::{
    Extension, Json,
    extract::State,
    response::{IntoResponse, Response},
};
use futures_util::future::try_join;
use serde::Serialize;
use tokio::time::timeout;

use super::{ClusterStatus, OpsState, access::SeesNames};
use crate::{
    adapter::{Consistency, StoreStatus, Totals},
    calls::health_finding::HealthFinding,
    health::ProblemKind,
    model::{ServerId, ServerRegistration},
    registry::Format,
};

/// The timeout for reading the registry; the operators' page waits 5 s for the whole status.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// A cluster-wide total, and this server's share of it.
#[derive(Debug, Serialize)]
struct Count {
    total: u64,
    local: u64,
}

#[derive(Debug, Serialize)]
struct Status {
    version: &'static str,
    /// The newest data format that this binary supports.
    data_format: u32,
    adapter: &'static str,
    /// Whether the node was started with `dev`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    dev: bool,
    server_id: ServerId,
    #[serde(flatten)]
    cluster: ClusterStatus,
    /// How many more voters can fail without losing the quorum.
    spare_voters: Option<usize>,
    servers: Vec<ServerRegistration>,
    rooms: Count,
    /// Number of rooms whose last restore failed.
    failed_rooms: u64,
    /// The health problems of all servers.
    problems: Vec<Problem>,
    /// Whether the problems lack their rooms and messages, which need the token.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    withheld: bool,
    players: Players,
    /// Set on the Raft backend.
    #[serde(skip_serializing_if = "Option::is_none")]
    store: Option<StoreStatus>,
    /// Set if the registry could not be read. The server list and the counts are then empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    registry_error: Option<String>,
}

#[derive(Debug, Serialize)]
struct Problem {
    #[serde(flatten)]
    finding: HealthFinding,
    /// For commands that do not know the kind.
    #[serde(rename = "failsCheck")]
    fails_check: bool,
    runbook: &'static str,
}

#[derive(Debug, Serialize)]
struct Players {
    #[serde(flatten)]
    count: Count,
    /// Players that this gateway relays to rooms on other servers.
    relayed: usize,
}

pub(super) async fn status(
    State(state): State<OpsState>,
    Extension(SeesNames(sees_names)): Extension<SeesNames>,
) -> Response {
    let adapter = state.manager.adapter();
    let server_id = &state.manager.options().server_id;
    let read = try_join(adapter.servers(Consistency::Local), adapter.totals(server_id));
    let (cluster, read, problems) =
        tokio::join!(state.node.cluster(), timeout(READ_TIMEOUT, read), state.manager.health_within(READ_TIMEOUT));
    let read = match read {
        Ok(read) => read.map_err(|error| error.to_string()),
        Err(_) => Err(format!("the backend did not answer within {} s", READ_TIMEOUT.as_secs())),
    };
    let registry_error = read.as_ref().err().cloned();
    let (servers, totals) = read.unwrap_or_default();
    let players = Count { total: totals.players, local: totals.own_players };
    Json(Status {
        version: env!("CARGO_PKG_VERSION"),
        data_format: Format::NEWEST.number(),
        adapter: adapter.name(),
        dev: state.manager.is_dev(),
        server_id: server_id.clone(),
        spare_voters: cluster.spare_voters(),
        cluster,
        servers,
        rooms: Count { total: totals.rooms, local: totals.own_rooms },
        failed_rooms: failed_rooms(&totals, &problems),
        withheld: !sees_names && !problems.is_empty(),
        problems: problems
            .into_iter()
            .map(|finding| if sees_names { finding } else { without_names(finding) })
            .map(|finding| Problem {
                fails_check: finding.kind.fails_check(),
                runbook: finding.kind.runbook(),
                finding,
            })
            .collect(),
        players: Players { count: players, relayed: state.node.relayed_players() },
        store: state.manager.adapter().node().store_status(),
        registry_error,
    })
    .into_response()
}

/// A message may quote a room's id, or a game's error.
fn without_names(finding: HealthFinding) -> HealthFinding {
    let message = "its rooms and its cause need the operators' token: give --secret-file".to_owned();
    HealthFinding { rooms: Vec::new(), message, ..finding }
}

/// Counts the rooms or servers that have one kind of problem.
pub(super) fn affected(problems: &[HealthFinding], kind: ProblemKind) -> u64 {
    problems.iter().filter(|problem| problem.kind == kind).map(|problem| problem.count).sum()
}

/// Counts the rooms whose last restore failed. `totals` lacks those with attempts left, but is known even while Redis
/// is full.
pub(super) fn failed_rooms(totals: &Totals, problems: &[HealthFinding]) -> u64 {
    totals.failed_rooms.max(affected(problems, ProblemKind::FailedRoom))
}
