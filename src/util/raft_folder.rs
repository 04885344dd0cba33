//! Recognises the data directory of a node, also in a build without its backend.

/// The file with a node's identity, which only Raft writes.
pub(crate) const IDENTITY_FILE: &str = "identity.json";

/// Whether a Raft node has run in `folder`.
#[cfg(feature = "redis")]
pub(crate) fn has_raft_node(folder: &std::path::Path) -> bool {
    folder.join(IDENTITY_FILE).exists()
}

/// The file with the identity of a node on Redis.
#[cfg(feature = "redis")]
pub(crate) const REDIS_IDENTITY_FILE: &str = "redis-node-id";

/// Whether a node of any backend has run in `folder`. A page may have an `identity.json` of its own.
#[cfg(feature = "cli")]
pub(crate) fn is_data_dir(folder: &std::path::Path) -> bool {
    folder.join(REDIS_IDENTITY_FILE).exists() || (has_raft_node(folder) && folder.join("log").is_dir())
}
