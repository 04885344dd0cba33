//! The whole state of the state machine at one log entry.

use super::store::AppliedState;
use crate::{
    raft::{storage::packs::SavedRooms, types::SnapshotMeta},
    registry::Registry,
};

/// A registry with its room snapshots, which stay readable as long as the view exists. Cloning takes constant time.
#[derive(Debug, Clone, Default)]
pub struct StateView {
    pub(in crate::raft) registry: Registry,
    pub(in crate::raft) applied: AppliedState,
    pub(in crate::raft) rooms: SavedRooms,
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
