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
