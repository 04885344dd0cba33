//! Copies saved rooms from one backend to another, such as from Raft to Redis.
//!
//! This is not a migration: it copies only rooms that no server runs, and no players. Session tokens
//! of the old backend are not valid on the new one; players join their rooms again, by id.
//!
//! [`carry_over`] reads an adapter, and `roomraft move-to-redis` a backup. Both then run a [`Transfer`].

mod carrier;
mod inventory;
mod transfer;

use futures_util::{StreamExt, stream};

use self::transfer::SavedRoom;
pub(crate) use self::{
    inventory::Inventory,
    transfer::{Fate, ROOMS_IN_FLIGHT, Transfer},
};
use super::{AdapterError, AdapterResult, Consistency, DistributedAdapter};
use crate::{model::RoomId, registry::Rejection};

/// The result of [`carry_over`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CarriedOver {
    /// Rooms that were copied.
    pub carried: Vec<RoomId>,
    /// Rooms that had been copied by an earlier call. Those that have ended since are not copied again.
    pub present: Vec<RoomId>,
}

/// Copies every room that has a snapshot from one backend to another. The copy stays parked until a server of its type
/// claims it; a sleeping room stays asleep. Rooms keep their ids, metadata and number of seats. The old backend is not
/// changed. Unfinished requests to services and idempotency keys are copied too.
///
/// Drain every server of the old backend first, and stop them for good afterwards: otherwise a room
/// could run on both backends at once. A call that failed may be repeated.
///
/// From Raft to Redis, `roomraft move-to-redis` does this without a program of your own.
///
/// # Errors
/// [`AdapterError::Unavailable`] while a server of the old backend is online or owns a room; nothing is copied then. A
/// server that has crashed, or has stopped without its backend, counts until its lease has ended.
///
/// [`Rejection::Invalid`] names the rooms that are damaged, are too large, or have the id of another room of the new
/// backend. All other rooms are copied.
///
/// Any error of either backend. Rooms that were copied before the error stay copied.
pub async fn carry_over(from: &dyn DistributedAdapter, to: &dyn DistributedAdapter) -> AdapterResult<CarriedOver> {
    let source = Inventory::of_adapter(from).await?;
    if let Some(names) = source.undrained_servers() {
        return Err(AdapterError::Unavailable(format!(
            "rooms of the old backend are still owned by {names}, or could be: drain those servers, or wait until their \
             leases end"
        )));
    }
    let saved = source.rooms.iter().filter(|room| room.snapshot_version.is_some());
    let saved: Vec<_> = saved.map(|room| room.room_id.clone()).collect();
    let saved = stream::iter(saved).then(|room_id| async move { (room_id.clone(), read(from, &room_id).await) });
    let carrier_id = format!("carrier-{:016x}", rand::random::<u64>());
    let bytes_max = to.plain_bytes_max().unwrap_or(usize::MAX);
    let transfer = Transfer { source: &source, target: to, carrier_id: Some(&carrier_id), bytes_max };
    let (mut done, mut failed) = (CarriedOver::default(), Vec::new());
    let mut report = |room_id, fate| match fate {
        Fate::Copied => done.carried.push(room_id),
        Fate::Present | Fate::Ended => done.present.push(room_id),
        Fate::Unsaved => {}
        Fate::Failed(reason) => failed.push(format!("{room_id}: {reason}")),
    };
    transfer.run(saved.boxed(), &mut report).await?;
    if failed.is_empty() {
        return Ok(done);
    }
    Err(Rejection::Invalid(format!("{} rooms cannot be copied: {}", failed.len(), failed.join("; "))).into())
}

async fn read(from: &dyn DistributedAdapter, room_id: &RoomId) -> AdapterResult<SavedRoom> {
    let (snapshot, _) = from.load_raw(room_id).await?.ok_or_else(|| Rejection::SnapshotMissing(room_id.clone()))?;
    Ok((snapshot, from.room_details(room_id, Consistency::Local).await?))
}
