//! Starts a room at once, for an internal message such as an operator's order.

use serde_json::Value;

use super::{
    WAKES_MAX, lacks_owner,
    target::{IfMissing, Target, is_lost_race},
};
use crate::{
    adapter::{AdapterResult, DistributedAdapter},
    model::{RoomId, RoomRegistration},
    registry::Rejection,
};

/// Sends an internal message to a room on any server. Wakes the room if necessary.
pub(crate) async fn send_internal(
    adapter: &dyn DistributedAdapter,
    room_id: &RoomId,
    message_type: &str,
    data: &Value,
    if_missing: IfMissing,
) -> AdapterResult<()> {
    for _ in 0..WAKES_MAX {
        match adapter.send_to_room(room_id, message_type, data.clone(), None).await {
            Err(error) if lacks_owner(&error) => Box::pin(start(adapter, room_id, if_missing)).await?,
            sent => return sent,
        }
    }
    Err(Rejection::RoomOrphaned(room_id.clone()).into())
}

/// Assigns an ownerless room to any server that may run it.
pub(crate) async fn claim_anywhere(
    adapter: &dyn DistributedAdapter,
    record: RoomRegistration,
) -> AdapterResult<RoomRegistration> {
    let refusal = match record.failure.as_ref().filter(|failure| failure.has_reason()) {
        Some(failure) => Rejection::RoomFailed { room_id: record.room_id.clone(), reason: failure.reason.clone() },
        None => Rejection::NoCapacity(record.room_type.defined()),
    };
    Ok(Target::Ownerless(Box::new(record)).assign_anywhere(adapter).await?.ok_or(refusal)?)
}

async fn start(adapter: &dyn DistributedAdapter, room_id: &RoomId, if_missing: IfMissing) -> AdapterResult<()> {
    let Some(target) = Target::find(adapter, room_id, if_missing).await? else { return Ok(()) };
    match target.assign_anywhere(adapter).await {
        Ok(None) => Err(target.refusal()),
        Err(error) if !is_lost_race(&error) => Err(error),
        _ => Ok(()),
    }
}
