//! Waits until this node has applied a read index.

use std::time::Duration;

use crate::raft::{
    storage::{RaftHandle, state::shared_registry::SharedRegistry},
    types::LogId,
};

/// Waits up to `within` for the log to be applied up to `log_id`. Returns false on timeout.
///
/// Compares whole log ids (leader first, then index) instead of indexes alone. The next leader may discard the
/// uncommitted entry at `log_id`, and an idle cluster would then never reach that index.
pub(super) async fn has_applied(raft: &RaftHandle, registry: &SharedRegistry, log_id: LogId, within: Duration) -> bool {
    let is_reached = move |applied| applied >= Some(log_id);
    is_reached(registry.last_applied())
        || raft.wait(Some(within)).metrics(|metrics| is_reached(metrics.last_applied), "a read index").await.is_ok()
}
