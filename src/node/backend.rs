//! The backend of a node, as configured.

use std::sync::Arc;

use super::{
    NodeFault,
    config::{Backend, NodeConfig},
};
use crate::{
    adapter::{DistributedAdapter, MemoryAdapter},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
    redis::{RedisAdapter, RedisOptions},
};

/// Creates the adapter without connecting. For Redis, this blocks briefly to read the data directory.
pub(super) fn adapter(node: &NodeConfig) -> Result<Arc<dyn DistributedAdapter>, NodeFault> {
    Ok(match &node.backend {
        Backend::Memory(options) => Arc::new(MemoryAdapter::new(options.clone())),
        Backend::Raft(config, fixed) => {
            let adapter =
                RaftAdapter::new(RaftOptions::new(RaftConfig::clone(config))).with_store_quota(node.store_quota_bytes);
            Arc::new(adapter.with_fixed_timeouts(*fixed).with_format_max(node.format_max))
        }
        Backend::Redis(options, folder) => {
            let adapter = RedisAdapter::with_data_dir(RedisOptions::clone(options), folder);
            let adapter = adapter.map_err(|error| NodeFault::Other(format!("--data-dir: {error}")))?;
            Arc::new(adapter.accept_no_aof(node.accepts_no_aof))
        }
    })
}

/// Logs the backend, so that operators see whether and where rooms are persisted.
pub(super) fn log_configured(config: &NodeConfig) {
    match &config.backend {
        Backend::Memory(_) => tracing::info!("starting on the memory backend: rooms end with this process"),
        Backend::Redis(..) => tracing::info!("starting on the redis backend"),
        Backend::Raft(raft, _) => {
            let purpose = if config.dev.is_some() { ", for development" } else { "" };
            tracing::info!(data_dir = %raft.data_dir.display(), "starting on the raft backend{purpose}");
        }
    }
}
