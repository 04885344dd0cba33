//! Registers a single room when it is first needed. Named rooms count as single rooms here.
//!
//! A single room's id is its name, so the registry refuses a second one. Servers list their single rooms among their
//! room types, so any server can find a single room without defining it.

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, Creator, DistributedAdapter, Freshness},
    model::{NewRoom, RoomId, RoomRegistration, RoomType, RoomTypeSpec, ServerRegistration, ServerStatus},
    registry::Rejection,
};

/// Returns a single room's record, registering the room if needed. Returns `None` if no server defines its type.
/// `freshness` applies to the server list used for that check.
pub(crate) async fn ensure(
    adapter: &dyn DistributedAdapter,
    name: &RoomId,
    room_type: Option<RoomType>,
    freshness: Freshness,
) -> AdapterResult<Option<RoomRegistration>> {
    let Some(room_type) = room_type else { return Ok(None) };
    let record = match adapter.room(name, Consistency::Local).await? {
        Some(record) => record,
        None if adapter.is_served(&room_type, freshness).await? => {
            let servers = adapter.server_list(Freshness::Current).await?;
            register(adapter, &servers, name, &room_type, Creator::Game).await?
        }
        None => return Ok(None),
    };
    Ok((record.room_type == room_type).then_some(record))
}

/// Registers the room on the least loaded server, unless another caller registers it first.
pub(crate) async fn register(
    adapter: &dyn DistributedAdapter,
    servers: &[ServerRegistration],
    name: &RoomId,
    room_type: &RoomType,
    creator: Creator,
) -> AdapterResult<RoomRegistration> {
    for (server, spec) in candidates(servers, room_type) {
        let room = NewRoom { room_id: Some(name.clone()), ..NewRoom::new(room_type.clone(), spec.clone()) };
        match adapter.register_room_for(creator, &server.server_epoch(), room).await {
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

/// The servers that can run a room of this type, each with its settings. The least loaded comes first.
pub(crate) fn candidates<'s>(
    servers: &'s [ServerRegistration],
    room_type: &RoomType,
) -> Vec<(&'s ServerRegistration, &'s RoomTypeSpec)> {
    let online = servers.iter().filter(|server| server.status == ServerStatus::Online);
    let mut able: Vec<_> = online.filter_map(|server| Some((server, server.room_types.get(room_type)?))).collect();
    able.sort_by_key(|(server, _)| server.load_rank());
    able
}
