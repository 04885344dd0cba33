//! Routes a player without reserving a seat.

use std::sync::Arc;

use crate::{
    adapter::{AdapterResult, Consistency, Freshness},
    manager::{DistributedRoomManager, local_server::Phase},
    model::{RoomQuery, RoomRegistration, RoomType, RoutingRequest, RoutingResult, ServerId, ServerRegistration},
    routing::Plan,
};

impl DistributedRoomManager {
    /// Returns where a player should go. Nothing is reserved, so the seat may be taken when the player arrives.
    pub async fn route(&self, request: &RoutingRequest) -> AdapterResult<RoutingResult> {
        let adapter = self.adapter();
        let own = &self.options().server_id;
        if let Some(room_id) = &request.room_id {
            let room = adapter.room(room_id, Consistency::Linearizable).await?;
            return Ok(room.map_or_else(|| unavailable("the room does not exist"), |room| route_to_room(&room, own)));
        }
        let room_type = request.room_type.clone().or_else(|| request.query.as_ref()?.room_type.clone());
        let query = RoomQuery {
            room_type: room_type.clone(),
            has_space: Some(true),
            not_locked: Some(true),
            is_private: Some(false),
            ..request.query.clone().unwrap_or_default()
        };
        adapter.fetch_batch().await;
        let Some(room_type) = room_type else {
            let open = route_to_open_room(&adapter.open_rooms(&query, vec![vec![own.clone()]]).await?, own);
            return Ok(open.unwrap_or_else(|| unavailable("no room is open, and the request has no room type")));
        };
        let mut servers = adapter.server_list(Freshness::Cached).await?;
        if self.parts.local.phase() == Phase::Draining {
            // The list may be older than the drain.
            Arc::make_mut(&mut servers).retain(|server| server.server_id != *own);
        }
        let request = RoutingRequest { room_type: Some(room_type.clone()), ..request.clone() };
        let is_listed = |server_id: &ServerId| servers.iter().any(|server| server.server_id == *server_id);
        let (nearest, candidates) = match self.parts.placement.plan(request, &servers) {
            Plan::Nearest(tiers) => {
                (tiers.into_iter().find(|tier| tier.iter().any(is_listed)).unwrap_or_default(), Vec::new())
            }
            Plan::Anywhere(candidates) => (Vec::new(), candidates),
        };
        let rooms = adapter.open_rooms(&query, vec![vec![own.clone()], nearest.clone()]).await?;
        let found = route_to_tier(&nearest, &rooms, &servers, own)
            .or_else(|| route_to_open_room(&rooms, own))
            .or_else(|| route_to_tier(&candidates, &[], &servers, own));
        if matches!(found, Some(RoutingResult::Create | RoutingResult::Redirect { room_id: None, .. })) {
            self.parts.placement.forecast.lock().advance_turn();
        }
        Ok(found.unwrap_or_else(|| self.no_route(&room_type, &servers)))
    }

    /// Names the reason why no server can create a room of this type.
    fn no_route(&self, room_type: &RoomType, servers: &[ServerRegistration]) -> RoutingResult {
        let has_fixed_id = |other: &RoomType| other.kind().has_fixed_id() && other.defined() == *room_type;
        if self.parts.placement.is_defined(room_type, servers) {
            unavailable("no room is open, and no server has capacity for a new one")
        } else if servers.iter().any(|server| server.room_types.keys().any(has_fixed_id)) {
            unavailable(&format!("{room_type} is a single or named room: route by its id"))
        } else {
            unavailable(&format!("no server that is online defines the room type {room_type}"))
        }
    }
}

/// Routes to an open room on one of the servers in `tier`, or else to a new room on one of them.
fn route_to_tier(
    tier: &[ServerId],
    rooms: &[RoomRegistration],
    servers: &[ServerRegistration],
    own: &ServerId,
) -> Option<RoutingResult> {
    let is_there = |room: &&RoomRegistration| room.server_id.as_ref().is_some_and(|owner| tier.contains(owner));
    let rooms: Vec<RoomRegistration> = rooms.iter().filter(is_there).cloned().collect();
    let best = tier.iter().find_map(|server_id| servers.iter().find(|server| server.server_id == *server_id));
    route_to_open_room(&rooms, own).or_else(|| best.map(|server| route_to_new_room(server, own)))
}

fn route_to_room(room: &RoomRegistration, own: &ServerId) -> RoutingResult {
    match &room.server_id {
        Some(owner) if owner == own => RoutingResult::Local { room_id: room.room_id.clone() },
        Some(_) => {
            RoutingResult::Redirect { server_address: room.server_address.clone(), room_id: Some(room.room_id.clone()) }
        }
        None => unavailable("no server runs the room at the moment"),
    }
}

/// Routes to an open room. Prefers a local room, then the oldest.
fn route_to_open_room(rooms: &[RoomRegistration], own: &ServerId) -> Option<RoutingResult> {
    let here = rooms.iter().find(|room| room.server_id.as_ref() == Some(own));
    here.or_else(|| rooms.first()).map(|room| route_to_room(room, own))
}

fn route_to_new_room(server: &ServerRegistration, own: &ServerId) -> RoutingResult {
    if server.server_id == *own {
        RoutingResult::Create
    } else {
        RoutingResult::Redirect { server_address: server.player_address(), room_id: None }
    }
}

fn unavailable(reason: &str) -> RoutingResult {
    RoutingResult::Unavailable { reason: reason.to_owned() }
}
