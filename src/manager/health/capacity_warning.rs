//! Logs why joins wait if all servers are full. A server without an ops listener shows that nowhere else.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use super::symptoms;
use crate::{adapter::Freshness, manager::local_server::LocalServer, util::log_limit::LineLimit};

/// Minimum time between two reads of the servers, and so between two warnings.
const PAUSE: Duration = Duration::from_secs(10);

pub(in crate::manager) struct CapacityWarning(LineLimit);

impl Default for CapacityWarning {
    fn default() -> Self {
        Self(LineLimit::every(PAUSE))
    }
}

impl CapacityWarning {
    /// Call this when a join must be repeated later. The join does not wait for the check.
    pub(in crate::manager) fn check(&self, local: &Arc<LocalServer>) {
        if !local.is_serving() || self.0.admit(Instant::now()).is_none() {
            return;
        }
        let adapter = Arc::clone(&local.adapter);
        local.spawn_until_stopped(async move {
            let servers = adapter.server_list(Freshness::Current).await;
            if let Some(full) = servers.ok().and_then(|servers| symptoms::of_servers(&servers)) {
                tracing::warn!("joins wait, because {}", full.message);
            }
        });
    }
}
