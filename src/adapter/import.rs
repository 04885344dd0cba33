//! Imports a room through any wrappers of the backend.
//!
//! A wrapper may transform snapshots, for example encrypt them. So an import calls `save_snapshot`, and the backend looks
//! up in `wrapping` that this save is an import.

use super::{
    AdapterError, AdapterResult, DistributedAdapter, Support,
    wrapping::{PendingSave, SaveArguments, innermost},
};
use crate::{
    model::{Epoch, RoomSnapshot},
    registry::{Rejection, RoomImport},
    util::key_order::KeyOrder,
};

/// The epoch of an import's save. No owner has it, so a backend that takes the call for an ordinary save refuses it.
const NO_OWNER: Epoch = Epoch(0);

/// Parks a new or an existing room with `snapshot`, in one step. `order` is that of the keys in its state.
pub async fn import_room(
    adapter: &dyn DistributedAdapter,
    import: RoomImport,
    snapshot: &RoomSnapshot,
    order: KeyOrder,
) -> AdapterResult<()> {
    if Support::of(adapter) != Support::BuiltIn {
        return Err(Rejection::Invalid("an import needs the memory, Raft or Redis backend".to_owned()).into());
    }
    let arguments = SaveArguments::Import(Box::new(import), order.into());
    let _pending = PendingSave::new(innermost(adapter), NO_OWNER, snapshot, arguments)
        .ok_or_else(|| AdapterError::Unavailable("this room is already being imported".to_owned()))?;
    adapter.save_snapshot(NO_OWNER, snapshot).await
}
