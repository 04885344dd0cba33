//! Detects whether an adapter supports the features behind the `#[doc(hidden)]` trait methods.

use super::{DistributedAdapter, wrapping::innermost};
use crate::model::NodeId;

/// Seals a trait method. Other crates cannot name this type, so they cannot call or override a method that takes it.
#[derive(Debug, Clone, Copy)]
pub struct Sealed;

/// A member of a built-in backend's cluster.
#[derive(Debug)]
pub struct BackendMember {
    /// The member's node.
    pub node_id: NodeId,
    /// A majority of the voters must run.
    pub is_voter: bool,
    /// Its address, if this node's last dial to it has just failed.
    pub unreached_at: Option<String>,
}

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

/// The features that not every adapter has: whether a wrapper, a `RegistryBackend` and a `DistributedAdapter` lack each.
const FEATURES: [(&str, [bool; 3]); 16] = [
    ("removal of rooms that nobody has entered", [true, true, true]),
    ("recovery of rooms after Redis has lost data", [true, false, false]),
    ("seat releases past a stalled shard of Redis", [true, false, false]),
    ("fast failover", [false, true, true]),
    ("parking of rooms that crash servers", [false, true, true]),
    ("the stored backlog of services", [false, true, true]),
    ("idempotency keys", [false, true, true]),
    ("the result for a player who is away at a room's end", [false, true, true]),
    ("scripts' requests to rooms", [false, true, true]),
    ("imports", [false, true, true]),
    ("the check of a server's clock", [false, true, true]),
    ("a changed expiry for rooms that already sleep", [false, true, true]),
    ("sleep", [false, false, true]),
    ("saved logins", [false, false, true]),
    ("automatic retries of failed rooms", [false, false, true]),
    ("held seats after a queue's failover", [false, false, true]),
];

fn missing_features(adapter: &dyn DistributedAdapter) -> Vec<&'static str> {
    let support = Support::of(adapter);
    let kinds =
        [adapter.forward_defaults_to().is_some(), support == Support::CustomBackend, support == Support::CustomAdapter];
    let lacked =
        FEATURES.iter().filter(|(_, lacks)| kinds.iter().zip(lacks).any(|(is_kind, lacks)| *is_kind && *lacks));
    lacked.map(|(name, _)| *name).filter(|name| adapter.is_remote() || !name.contains("Redis")).collect()
}

/// Logs the features that an adapter lacks.
pub(crate) fn log_missing_features(adapter: &dyn DistributedAdapter) {
    let name = adapter.name();
    let lacks = missing_features(adapter).join("; ");
    if Support::of(adapter) == Support::CustomAdapter {
        tracing::warn!(
            adapter = name,
            lacks,
            "this adapter lacks features. If it wraps another one, return that from \
             DistributedAdapter::forward_defaults_to. Otherwise RegistryBackend provides more"
        );
    } else if !lacks.is_empty() {
        tracing::info!(adapter = name, lacks, "this adapter lacks features of the built-in ones");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_lists_the_same_missing_features() {
        let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/adapter/README.md")).unwrap();
        let rows = manual.lines().skip_while(|line| !line.starts_with("| Feature")).skip(2);
        let listed: Vec<_> = rows.take_while(|line| line.starts_with('|')).collect();
        let cells = |lacks: [bool; 3]| lacks.map(|lacks| if lacks { " lacks |" } else { " |" }).concat();
        assert_eq!(listed, FEATURES.map(|(name, lacks)| format!("| {name} |{}", cells(lacks))));
    }
}
