//! The whole state of the state machine at one log entry.

use crate::{
    raft::{
        storage::packs::SavedRooms,
        types::{LogId, SnapshotMeta, StoredMembership},
    },
    registry::Registry,
};

/// A registry with its room snapshots, which stay readable as long as the view exists. Cloning takes constant time.
#[derive(Debug, Clone, Default)]
pub struct StateView {
    pub(in crate::raft) registry: Registry,
    pub(in crate::raft) applied: AppliedState,
    pub(in crate::raft) rooms: SavedRooms,
}

/// The last applied entry, and the cluster's membership at that entry.
#[derive(Debug, Clone, Default)]
pub(in crate::raft) struct AppliedState {
    pub(in crate::raft) last_applied: Option<LogId>,
    pub(in crate::raft) membership: StoredMembership,
}

impl StateView {
    /// Returns the Raft snapshot metadata for this view.
    pub fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.applied.last_applied, last_membership: self.applied.membership.clone() }
    }
}

impl From<SnapshotMeta> for AppliedState {
    fn from(meta: SnapshotMeta) -> Self {
        Self { last_applied: meta.last_log_id, membership: meta.last_membership }
    }
}
