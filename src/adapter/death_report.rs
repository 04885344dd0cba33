//! A witness's report to the backend that a server's process has ended.
//!
//! After reports from two witnesses, the backend ends the registration without waiting for its lease. The type is not
//! exported: only this crate's backends accept reports, and others wait for the lease to expire.

use std::time::Duration;

use crate::model::{DistributedEvent, EventKind, EventPayload, ServerEpoch, ServerId};

/// The reason in the `server:offline` event after reports from two witnesses.
pub(crate) const WITNESSED: &str = "two witnesses saw its process end";

/// How many witnesses must report a server's exit before its registration is ended.
pub(crate) const WITNESSES: usize = 2;

/// How long a report stays valid while the second witness has not reported.
pub(crate) const REPORT_LIFETIME: Duration = Duration::from_secs(2);

/// One witness's report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeathReport {
    /// The server whose process ended. The epoch keeps the report from affecting a later registration of that server.
    pub server: ServerEpoch,
    /// The reporting server.
    pub witness: ServerId,
    /// The round-trip time between the witness and the watched server.
    pub round_trip: Duration,
}

/// Returns the server if this is a `server:offline` event caused by two witnesses' reports.
pub(crate) fn witnessed_end(event: &DistributedEvent) -> Option<&ServerId> {
    let is_witnessed = matches!(&event.payload, EventPayload::Reason(reason) if reason == WITNESSED);
    event.server_id.as_ref().filter(|_| event.kind == EventKind::ServerOffline && is_witnessed)
}
