//! Detects whether an adapter supports the features behind the `#[doc(hidden)]` trait methods.

use super::{DistributedAdapter, wrapping::innermost};

/// Seals a trait method. Other crates cannot name this type, so they cannot call or override a method that takes it.
#[derive(Debug, Clone, Copy)]
pub struct Sealed;

/// The kind of implementation behind an adapter, which decides the features that it supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// Another crate's [`DistributedAdapter`].
    CustomAdapter,
    /// Another crate's [`RegistryBackend`](super::RegistryBackend).
    CustomBackend,
    /// Memory, Raft or Redis.
    BuiltIn,
}

impl Support {
    /// Classifies the innermost adapter, found by following `forward_defaults_to` through any wrappers.
    pub(crate) fn of(adapter: &dyn DistributedAdapter) -> Self {
        innermost(adapter).roomraft_adapter_support(Sealed)
    }
}

/// Logs the features that an adapter lacks, and how to get them.
pub(crate) fn log_missing_features(adapter: &dyn DistributedAdapter) {
    match Support::of(adapter) {
        Support::CustomAdapter => tracing::warn!(
            adapter = adapter.name(),
            "this adapter lacks sleep, saved logins, fast failover, and held seats after a queue's failover. If it \
             wraps another adapter, return that one from DistributedAdapter::forward_defaults_to. Otherwise implement \
             RegistryBackend, which provides all but fast failover"
        ),
        Support::CustomBackend => tracing::info!(
            adapter = adapter.name(),
            "this adapter lacks fast failover: a crash is detected when the lease expires. To get it, use the Raft or \
             Redis adapter, or wrap one in a DistributedAdapter that implements forward_defaults_to"
        ),
        Support::BuiltIn => {}
    }
}
