//! Durable requests, which scripts make with `room.request`. Each is a call of a built-in service, so it outlives its
//! room and that room's server.
//!
//! ```text
//! room.request ─► backlog ─┬─ `manager::delivery` ─► the target room, under an idempotency key
//!                          └─ `node::webhook` ─────► the game's backend
//! ```

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    adapter::DistributedAdapter,
    protocol::RequestError,
    registry::{ServiceCall, StoredCall},
    util::hash::sha256_hex,
};

/// The names of the services. Operators type them, so they have no `$`.
pub(crate) const TO_ROOMS: &str = "roomraft/rooms";
pub(crate) const TO_WEBHOOK: &str = "roomraft/webhook";

/// Less than the hour for which its key is kept. Attempts cannot decide, since a restored sender resets their count.
pub(crate) const AGE_MAX: Duration = Duration::from_mins(50);
/// Begins the error of a request that has reached that age.
pub(crate) const TOO_OLD: &str = "unfinished after 50 minutes";

const ID_DIGITS: usize = 32;
const CLIENT_DIGITS: usize = 20;

/// The data of a call of either service.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Envelope {
    /// The target, as the script has written it.
    pub(crate) to: String,
    pub(crate) data: Value,
}

/// The answer of either service. A failure is the service's permanent error, so that the backlog keeps the call.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Response {
    /// As JSON text, which adds no nesting.
    Answer(String),
    Refusal(String),
}

/// Refuses a request that would not get its idempotency key, while its sender can still undo it.
pub(crate) fn check_deliverable(service: &str, adapter: &dyn DistributedAdapter) -> Result<(), RequestError> {
    if service == TO_ROOMS && adapter.extras().is_none() {
        let cause = "`room.request` to a room needs the memory, Raft or Redis backend, or a `RegistryBackend`";
        return Err(RequestError::NotHandled(cause.to_owned()));
    }
    Ok(())
}

/// Returns the name by which the target recognizes the repetitions of a call.
pub(crate) fn client_of(id: &str) -> &str {
    id.get(..CLIENT_DIGITS).unwrap_or(id)
}

/// Returns the call that replaces a failed request to a room if an operator retries it; `None` for any other call.
///
/// The new id follows from the old one, so two retries of one call make one request.
pub(crate) fn renewed(stored: &StoredCall, now_ms: u64) -> Option<StoredCall> {
    let StoredCall { call, error, has_failed, .. } = stored;
    if !has_failed || call.service.as_str() != TO_ROOMS {
        return None;
    }
    // The target may have handled it just before a long outage. It then still knows the name, and only answers again.
    let kept = if error.starts_with(TOO_OLD) { client_of(&call.id) } else { "" };
    let id: String = format!("{kept}{}", sha256_hex(&*call.id)).chars().take(ID_DIGITS).collect();
    Some(StoredCall::new(ServiceCall { id: id.into(), created_ms: now_ms, ..call.clone() }, None))
}
