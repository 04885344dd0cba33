//! Recognises the data directory of a Raft node, also in a build without that backend.

/// The file with a node's identity, which only Raft writes.
pub(crate) const IDENTITY_FILE: &str = "identity.json";

/// Whether a Raft node has run in `folder`.
#[cfg(feature = "redis")]
pub(crate) fn has_raft_node(folder: &std::path::Path) -> bool {
    folder.join(IDENTITY_FILE).exists()
}
