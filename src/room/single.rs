//! Registers a single room when it is first needed, and wakes a room for a message. Named rooms count as single rooms
//! here.
//!
//! A single room's id is its name, so the registry refuses a second one. Servers list their single rooms among their
//! room types, so any server can find a single room without defining it.

use std::{sync::Arc, time::Duration};

use rand::seq::SliceRandom;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::services::rollout;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, Freshness, is_served, server_list},
    model::{
        Names, NewRoom, PlayerId, RoomClaim, RoomId, RoomKind, RoomRegistration, RoomType, ServerRegistration,
        ServerStatus,
    },
    registry::{Rejection, may_restore},
    util::{log_limit::log_limited, task::spawn},
};

/// Maximum attempts to wake a room for one message. The room may fall asleep again before the message is sent.
const WAKE_ATTEMPTS_MAX: usize = 3;
/// Timeout and retry interval for resending a message to a room that has no owner.
const OWNER_WAIT_MAX: Duration = Duration::from_secs(10);
const OWNER_PAUSE: Duration = Duration::from_millis(250);

/// A message to a room: its type, its data and its player.
pub(super) type Message = (String, Value, Option<PlayerId>);

/// Returns a single room's record, registering the room if needed. Returns `None` if no server defines its type.
/// `freshness` applies to the server list used for that check.
pub(super) async fn ensure(
    adapter: &dyn DistributedAdapter,
    name: &RoomId,
    room_type: Option<RoomType>,
    freshness: Freshness,
) -> AdapterResult<Option<RoomRegistration>> {
    let Some(room_type) = room_type else { return Ok(None) };
    let record = match adapter.room(name, Consistency::Local).await? {
        Some(record) => record,
        None if is_served(adapter, &room_type, freshness).await? => register(adapter, name, &room_type).await?,
        None => return Ok(None),
    };
    Ok((record.room_type == room_type).then_some(record))
}

/// Sends a game's message to a room on any server. Rejects internal room ids, because the id may come from a player.
pub(super) async fn send_to_room(
    adapter: &dyn DistributedAdapter,
    room_id: &RoomId,
    message_type: &str,
    data: Value,
    player_id: Option<&PlayerId>,
) -> AdapterResult<()> {
    room_id.check_names().map_err(|_| Rejection::RoomUnknown(room_id.clone()))?;
    deliver(adapter, room_id, message_type, data, player_id).await
}

/// Sends a message to any room. Registers a single room first if it does not exist.
pub(super) async fn deliver(
    adapter: &dyn DistributedAdapter,
    room_id: &RoomId,
    message_type: &str,
    data: Value,
    player_id: Option<&PlayerId>,
) -> AdapterResult<()> {
    let exists = |room_type| ensure(adapter, room_id, room_type, Freshness::Cached);
    match send_or_wake(adapter, room_id, message_type, &data, player_id).await {
        Err(AdapterError::Rejected(Rejection::RoomUnknown(_)))
            if exists(RoomType::of_single(room_id)).await?.is_some()
                || exists(room_id.type_and_key().map(|(room_type, _)| room_type)).await?.is_some() =>
        {
            send_or_wake(adapter, room_id, message_type, &data, player_id).await
        }
        outcome => outcome,
    }
}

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

/// Resends messages in a background task. Used for messages that arrived while the target room was falling asleep or
/// failing to wake.
pub(super) fn send_again(adapter: &Arc<dyn DistributedAdapter>, room_id: &RoomId, messages: Vec<Message>) {
    let (adapter, room_id) = (Arc::clone(adapter), room_id.clone());
    spawn(async move {
        let deadline = Instant::now() + OWNER_WAIT_MAX;
        for (message_type, data, player_id) in messages {
            while let Err(error) = send_or_wake(&*adapter, &room_id, &message_type, &data, player_id.as_ref()).await {
                let lacks_server =
                    matches!(error, AdapterError::Rejected(Rejection::RoomOrphaned(_) | Rejection::NoCapacity(_)));
                if !lacks_server || Instant::now() >= deadline {
                    log_limited!(warn, room = %room_id, %error, "a message could not wake its room");
                    break;
                }
                sleep(OWNER_PAUSE).await;
            }
        }
    });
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

/// Registers the room on the server with the fewest rooms, unless another caller registers it first.
pub(super) async fn register(
    adapter: &dyn DistributedAdapter,
    name: &RoomId,
    room_type: &RoomType,
) -> AdapterResult<RoomRegistration> {
    let servers = server_list(adapter, Freshness::Current).await?;
    if room_type.kind() == RoomKind::Named && !rollout::is_complete(&servers) {
        return Err(AdapterError::Unavailable("named rooms are created only once all servers are updated".to_owned()));
    }
    let mut servers: Vec<&ServerRegistration> =
        servers.iter().filter(|server| server.status == ServerStatus::Online).collect();
    servers.sort_by_key(|server| server.room_count);
    for server in servers {
        let Some(spec) = server.room_types.get(room_type) else { continue };
        let room = NewRoom { room_id: Some(name.clone()), ..NewRoom::new(room_type.clone(), spec.clone()) };
        match adapter.register_room(&server.server_epoch(), room).await {
            Err(AdapterError::Rejected(Rejection::RoomExists(_))) => {
                let ended = || AdapterError::Unavailable(format!("room {name} has just ended"));
                return adapter.room(name, Consistency::Linearizable).await?.ok_or_else(ended);
            }
            Err(error) if error.is_server_unfit() => {}
            outcome => return outcome,
        }
    }
    Err(Rejection::NoCapacity(room_type.defined()).into())
}
