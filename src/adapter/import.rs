//! Imports a room through any wrappers of the backend.
//!
//! A wrapper may transform snapshots, for example encrypt them. So an import calls `save_snapshot`, and the backend looks
//! up here that this save is an import, as it does with the logins in `wrapping`.
#![cfg_attr(not(feature = "internals"), allow(unreachable_pub, reason = "the feature `internals` exports this"))]
#![cfg_attr(not(feature = "gateway"), allow(dead_code, reason = "only the ops listener imports rooms"))]

use std::collections::{BTreeMap, btree_map::Entry};

use parking_lot::Mutex;

use super::{
    AdapterError, AdapterResult, DistributedAdapter, Support,
    wrapping::{address, innermost},
};
use crate::{
    model::{Epoch, RoomId, RoomSnapshot},
    registry::{Rejection, RoomImport},
};

/// The epoch of an import's save. No owner has it, so a backend that takes the call for an ordinary save refuses it.
const NO_OWNER: Epoch = Epoch(0);

/// The imports in progress, by the backend's address and the room.
static IN_PROGRESS: Mutex<BTreeMap<(usize, RoomId), RoomImport>> = Mutex::new(BTreeMap::new());

/// Parks a new or an existing room with `snapshot`, in one step.
pub async fn import_room(
    adapter: &dyn DistributedAdapter,
    import: RoomImport,
    snapshot: &RoomSnapshot,
) -> AdapterResult<()> {
    if Support::of(adapter) != Support::BuiltIn {
        return Err(Rejection::Invalid("an import needs the memory, Raft or Redis backend".to_owned()).into());
    }
    let _pending = PendingImport::new(innermost(adapter), import)?;
    adapter.save_snapshot(NO_OWNER, snapshot).await
}

/// Returns the import that a call of `save_snapshot` belongs to, if any.
pub(crate) fn pending_import(backend: &dyn DistributedAdapter, epoch: Epoch, room_id: &RoomId) -> Option<RoomImport> {
    (epoch == NO_OWNER).then(|| IN_PROGRESS.lock().get(&(address(backend), room_id.clone())).cloned())?
}

struct PendingImport((usize, RoomId));

impl PendingImport {
    fn new(backend: &dyn DistributedAdapter, import: RoomImport) -> AdapterResult<Self> {
        match IN_PROGRESS.lock().entry((address(backend), import.room_id.clone())) {
            Entry::Vacant(free) => Ok(Self(free.insert_entry(import).key().clone())),
            Entry::Occupied(_) => Err(AdapterError::Unavailable("this room is already being imported".to_owned())),
        }
    }
}

impl Drop for PendingImport {
    fn drop(&mut self) {
        IN_PROGRESS.lock().remove(&self.0);
    }
}
