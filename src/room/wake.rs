//! Wakes a sleeping room at once, for an internal message such as an operator's order.
//!
//! A game's messages and requests wake rooms in `waker`, joins in the registry, and timers in `manager::hosting::orphans`.

use rand::seq::SliceRandom;
use serde_json::Value;

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, Freshness, server_list},
    model::{PlayerId, RoomClaim, RoomId, RoomRegistration, ServerRegistration},
    registry::{Rejection, may_restore},
};

/// Maximum attempts to wake a room for one message. The room may fall asleep again before the message is sent.
const WAKE_ATTEMPTS_MAX: usize = 3;

/// Sends a message to an existing room, waking the room if it is asleep.
pub(super) async fn send_or_wake(
    adapter: &dyn DistributedAdapter,
    room_id: &RoomId,
    message_type: &str,
    data: &Value,
    player_id: Option<&PlayerId>,
) -> AdapterResult<()> {
    for _ in 0..WAKE_ATTEMPTS_MAX {
        match adapter.send_to_room(room_id, message_type, data.clone(), player_id).await {
            Err(AdapterError::Rejected(Rejection::RoomOrphaned(_))) if wake(adapter, room_id).await? => {}
            outcome => return outcome,
        }
    }
    Err(Rejection::RoomOrphaned(room_id.clone()).into())
}

/// Assigns a sleeping room to a server, which starts the room on its next message. Returns whether the room now has an
/// owner.
async fn wake(adapter: &dyn DistributedAdapter, room_id: &RoomId) -> AdapterResult<bool> {
    let Some(record) = adapter.room(room_id, Consistency::Linearizable).await? else { return Ok(false) };
    if record.server_id.is_some() || !record.has_sleep_note() {
        return Ok(record.server_id.is_some());
    }
    match claim_for_any_server(adapter, &record).await {
        Ok(_) | Err(AdapterError::Rejected(Rejection::RoomOwned(_))) => Ok(true),
        Err(error) if record.is_asleep() => Err(error),
        // The room failed to wake, and waits for an owner like any other failed room.
        Err(_) => Ok(false),
    }
}

/// Assigns an ownerless room to a server. The server must serve the room's type, have free capacity and be allowed to
/// restore the room.
pub(super) async fn claim_for_any_server(
    adapter: &dyn DistributedAdapter,
    record: &RoomRegistration,
) -> AdapterResult<RoomRegistration> {
    let servers = server_list(adapter, Freshness::Cached).await?;
    let is_suited =
        |server: &&ServerRegistration| server.room_types.contains_key(&record.room_type) && may_restore(server, record);
    let mut servers: Vec<&ServerRegistration> = servers.iter().filter(is_suited).collect();
    // Pick a server at random. The room counts are cached, so picking the least loaded server would assign a whole
    // burst of rooms to the same server.
    servers.shuffle(&mut rand::rng());
    for server in servers {
        match adapter.claim_room(RoomClaim { claimant: server.server_epoch(), room: record.room_epoch() }).await {
            Err(error) if error.is_server_unfit() => {}
            outcome => return outcome,
        }
    }
    Err(Rejection::NoCapacity(record.room_type.defined()).into())
}
