//! How a witness tells the backend that a server's process has ended.
//!
//! The backend ends that registration once two witnesses have said so, without waiting for its lease. The type is not
//! exported: only this crate's backends take reports, and on others the lease ends as always.

use std::time::Duration;

use crate::model::{DistributedEvent, EventKind, EventPayload, ServerEpoch, ServerId};

/// The reason in the event of a server that is offline because two witnesses reported it.
pub(crate) const WITNESSED: &str = "two witnesses saw its process end";

/// How many witnesses must agree.
#[cfg(any(feature = "quic", feature = "redis"))]
pub(crate) const WITNESSES: usize = 2;

/// How long a report waits for that of another witness.
#[cfg(any(feature = "quic", feature = "redis"))]
pub(crate) const REPORT_LIFETIME: Duration = Duration::from_secs(2);

/// One witness's report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeathReport {
    /// The registration that has asked to be watched. A later one of the same server is not affected.
    pub server: ServerEpoch,
    /// Who reports it.
    pub witness: ServerId,
    /// The round trip between the two.
    pub round_trip: Duration,
}

/// The server of which the event says that it is offline because two witnesses reported it.
pub(crate) fn witnessed_end(event: &DistributedEvent) -> Option<&ServerId> {
    let is_witnessed = matches!(&event.payload, EventPayload::Reason(reason) if reason == WITNESSED);
    event.server_id.as_ref().filter(|_| event.kind == EventKind::ServerOffline && is_witnessed)
}
