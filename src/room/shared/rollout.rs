//! Keeps timers, named rooms and sleep disabled during a rolling upgrade, until all servers support them.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::{
    adapter::{DistributedAdapter, Freshness},
    model::{Metadata, ServerRegistration, encoding::server_keys::FEATURES},
    util::log_limit::log_limited,
};

/// The value of `FEATURES` from which [`answers_starts`] holds.
const ANSWERS_STARTS: u64 = 2;
/// The same for [`shares_at_start`].
const SHARES_AT_START: u64 = 3;

/// Adds the `FEATURES` key to a server's metadata.
pub(crate) fn announced(metadata: &Metadata) -> Metadata {
    metadata.with(FEATURES, Some(SHARES_AT_START.into()))
}

/// Whether a server is known to answer the question whether its room has started.
pub(crate) fn answers_starts(server: &ServerRegistration) -> bool {
    features(server) >= ANSWERS_STARTS
}

/// Whether a server is known to leave rooms to the other members when a cluster starts.
pub(crate) fn shares_at_start(server: &ServerRegistration) -> bool {
    features(server) >= SHARES_AT_START
}

fn features(server: &ServerRegistration) -> u64 {
    server.metadata.value(FEATURES).and_then(serde_json::Value::as_u64).unwrap_or(0)
}

/// Whether all servers that run rooms support timers, named rooms and sleep.
pub(crate) fn is_complete(servers: &[ServerRegistration]) -> bool {
    let older =
        servers.iter().find(|server| !server.room_types.is_empty() && server.metadata.value(FEATURES).is_none());
    if let Some(server) = older {
        log_limited!(warn, server = %server.server_id, "timers, named rooms and sleep wait until this server is updated");
    }
    older.is_none()
}

/// Caches the fact that all servers are upgraded.
#[derive(Debug, Default)]
pub(crate) struct Rollout(AtomicBool);

impl Rollout {
    pub(crate) async fn is_complete(&self, adapter: &dyn DistributedAdapter) -> bool {
        if !self.0.load(Ordering::Relaxed)
            && adapter.server_list(Freshness::Cached).await.is_ok_and(|servers| is_complete(&servers))
        {
            self.0.store(true, Ordering::Relaxed);
        }
        self.0.load(Ordering::Relaxed)
    }
}
