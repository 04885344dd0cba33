//! Backend calls that are not part of the public API. Other crates cannot reach them, so any release may change them.
#![cfg_attr(not(feature = "internals"), allow(unreachable_pub, reason = "the feature `internals` exports these items"))]

use async_trait::async_trait;

use super::{
    AdapterResult, Consistency, DistributedAdapter, RegistryBackend, Sealed, backend::encode_snapshot, outcome,
    wrapping::innermost,
};
use crate::{
    model::{RoomId, RoomSnapshot, SavedLogins},
    registry::{InternalOperation, Registry, Reply, RoomDetails, RoomImport, RoomSurvey},
};

/// The internal calls of a backend.
///
/// Writes fail with `Rejected(Invalid)` on Raft before data format 8, and on another crate's [`RegistryBackend`].
#[async_trait]
pub trait InternalRegistry: Send + Sync {
    /// Summarizes the rooms without an owner, by a local read. On Redis it fails whenever Redis refuses writes.
    async fn survey(&self) -> AdapterResult<Vec<RoomSurvey>>;

    /// Reads a room's private record; `None` if there is no such room.
    async fn room_details(&self, room_id: &RoomId, consistency: Consistency) -> AdapterResult<Option<RoomDetails>>;

    /// Parks a new or an existing room with this snapshot. Only for `save_snapshot`: see `adapter::import`.
    async fn import_room(&self, import: RoomImport, snapshot: &RoomSnapshot) -> AdapterResult<()>;
}

/// Returns the internal calls of the backend behind any wrappers; `None` for another crate's [`DistributedAdapter`].
pub fn internal_registry(adapter: &dyn DistributedAdapter) -> Option<&dyn InternalRegistry> {
    innermost(adapter).roomraft_internal_registry(Sealed)
}

/// Proposes an internal operation. Checks the format first, because older nodes stop at an entry that they cannot read.
async fn propose(backend: &impl RegistryBackend, operation: InternalOperation) -> AdapterResult<Reply> {
    backend.look(Consistency::Local, Registry::check_internal_operations).await??;
    backend.roomraft_propose_internal(Sealed, operation).await
}

#[async_trait]
impl<B: RegistryBackend> InternalRegistry for B {
    async fn import_room(&self, import: RoomImport, snapshot: &RoomSnapshot) -> AdapterResult<()> {
        let bytes = encode_snapshot(snapshot, &SavedLogins::default(), self.snapshot_terms().bytes_max)?;
        outcome::done(propose(self, InternalOperation::ImportRoom { import, version: snapshot.version, bytes }).await?)
    }

    async fn survey(&self) -> AdapterResult<Vec<RoomSurvey>> {
        let registry = self.view(Consistency::Local).await?;
        Ok(registry.survey(self.now_ms(registry.now_ms()), self.clock().wall_ms()))
    }

    async fn room_details(&self, room_id: &RoomId, consistency: Consistency) -> AdapterResult<Option<RoomDetails>> {
        self.look(consistency, |registry| registry.room_details(room_id).cloned()).await
    }
}
