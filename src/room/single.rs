//! Registers a single room when it is first needed. A named room is one, of a type that has many.
//!
//! Its id is its name, so the registry refuses a second one. Servers announce the single rooms that they can run among
//! their room types, so a server that does not define one finds it too.

use serde_json::Value;

use super::services::rollout;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, Freshness, is_served, server_list},
    model::{Names, NewRoom, PlayerId, RoomId, RoomRegistration, RoomType, ServerRegistration, ServerStatus},
    registry::Rejection,
};

/// The record of the single room of this name, which is registered now if there is none. `None` if no server defines its type.
/// `freshness`: that of the server list which decides this.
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

/// Sends a game's message to a room on any server. The game may pass on an id that a player has chosen.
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

/// Sends a message to any room, which is registered first if it is a single one.
pub(super) async fn deliver(
    adapter: &dyn DistributedAdapter,
    room_id: &RoomId,
    message_type: &str,
    data: Value,
    player_id: Option<&PlayerId>,
) -> AdapterResult<()> {
    let exists = |room_type| ensure(adapter, room_id, room_type, Freshness::Cached);
    match adapter.send_to_room(room_id, message_type, data.clone(), player_id).await {
        Err(AdapterError::Rejected(Rejection::RoomUnknown(_)))
            if exists(RoomType::of_single(room_id)).await?.is_some()
                || exists(room_id.type_and_key().map(|(room_type, _)| room_type)).await?.is_some() =>
        {
            adapter.send_to_room(room_id, message_type, data, player_id).await
        }
        outcome => outcome,
    }
}

/// Registers the room on the server with the fewest rooms, unless another caller is faster.
pub(super) async fn register(
    adapter: &dyn DistributedAdapter,
    name: &RoomId,
    room_type: &RoomType,
) -> AdapterResult<RoomRegistration> {
    let servers = server_list(adapter, Freshness::Current).await?;
    if room_type.is_named() && !rollout::is_complete(&servers) {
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
