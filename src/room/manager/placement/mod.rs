//! Asks the router which servers may run a player's room.

pub(super) mod codes;
mod routes;
mod single_rooms;

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use super::{Inner, hosting::orphans::is_reserved, refusal::refusal};
use crate::{
    adapter::{AdapterError, AdapterResult, Freshness, ServerList, server_list},
    model::{NewServer, RoomType, RoundTrips, RoutingRequest, ServerId, ServerRegistration, ServerStatus},
    registry::Rejection,
    room::JoinError,
    routing::{Draw, Plan},
};

#[cfg(feature = "gateway")]
impl super::DistributedRoomManager {
    /// Whether any server runs rooms of this type.
    pub(crate) async fn is_served(&self, room_type: &RoomType) -> AdapterResult<bool> {
        let is_listed = crate::adapter::is_served(self.adapter().as_ref(), room_type, Freshness::Cached);
        Ok(self.inner.definition(room_type).is_some() || is_listed.await?)
    }
}

impl Inner {
    /// Calls `attempt` with the router's plan and the servers behind it. Where reading servers costs requests, it begins
    /// with the cheapest list, and takes the next one after `NoCapacity`: this server alone, cached counts, current counts.
    pub(super) async fn place<T, F: Future<Output = AdapterResult<T>>>(
        &self,
        request: &RoutingRequest,
        attempt: impl Fn(Plan, ServerList) -> F,
    ) -> Result<T, JoinError> {
        if let Some(room_type) = request.room_type.as_ref().filter(|room_type| room_type.is_single()) {
            return Err(JoinError::NotFound(format!("{} is a single room: join it by its name", room_type.defined())));
        }
        let mut later: &[Freshness] = &[];
        let mut servers = if self.adapter.remote_registry().is_none() {
            self.server_list(Freshness::Current).await?
        } else if let Some(own) = self.own_record().filter(|own| self.options.router.chooses_local(request, own)) {
            later = &[Freshness::Cached, Freshness::Current];
            Arc::new(vec![own])
        } else {
            later = &[Freshness::Current];
            self.server_list(Freshness::Cached).await?
        };
        let mut outcome = attempt(self.plan(request.clone(), &servers), Arc::clone(&servers)).await;
        for freshness in later {
            if !matches!(outcome, Err(AdapterError::Rejected(Rejection::NoCapacity(_)))) {
                break;
            }
            let next = self.server_list(*freshness).await?;
            if !Arc::ptr_eq(&next, &servers) {
                servers = next;
                outcome = attempt(self.plan(request.clone(), &servers), Arc::clone(&servers)).await;
            }
        }
        outcome.map_err(|error| match error {
            AdapterError::Rejected(Rejection::NoCapacity(room_type)) => no_server(request, room_type, &servers),
            error => refusal(&error),
        })
    }

    /// Refuses a type that is open to queues alone.
    pub(super) fn check_open(&self, room_type: &RoomType) -> Result<(), JoinError> {
        let room_type = room_type.defined();
        if self.queue_types.read().contains(&room_type) {
            return Err(JoinError::Invalid(format!(
                "only a queue gives seats in rooms of type {room_type}: use FindMatch"
            )));
        }
        Ok(())
    }

    pub(super) async fn server_list(&self, freshness: Freshness) -> Result<ServerList, JoinError> {
        server_list(self.adapter.as_ref(), freshness).await.map_err(|error| refusal(&error))
    }

    /// This server's record, from what it knows itself; `None` while it takes no new rooms.
    fn own_record(&self) -> Option<ServerRegistration> {
        let epoch = self.server.borrow().as_ref().filter(|_| !self.is_reserving())?.epoch;
        let server = NewServer { room_types: self.room_types(), ..self.options.registration() };
        let room_count = u32::try_from(self.table.len()).unwrap_or(u32::MAX);
        Some(ServerRegistration { room_count, ..ServerRegistration::new(&server, epoch, 0) })
    }

    /// The servers that may run a player's room, as the router orders them.
    pub(super) fn plan(&self, mut request: RoutingRequest, servers: &[ServerRegistration]) -> Plan {
        let (router, own) = (&self.options.router, &self.options.server_id);
        if request.preferences.round_trips.is_empty() && router.wants_round_trips() {
            request.preferences.round_trips = self.own_round_trips();
        }
        let draw = Draw { turn: self.turn.fetch_add(1, Ordering::Relaxed), entropy: rand::random() };
        if self.suspects.lock().is_empty() && !servers.iter().any(is_reserved) {
            return router.plan(&request, servers, own, draw);
        }
        let is_fit = |server: &&ServerRegistration| !self.is_suspect(&server.server_id) && !is_reserved(server);
        let fit: Vec<_> = servers.iter().filter(is_fit).cloned().collect();
        router.plan(&request, &fit, own, draw)
    }

    /// For players that sent no round trips: they are assumed to be near this server.
    fn own_round_trips(&self) -> RoundTrips {
        let own = (self.options.server_id.as_str().to_owned(), Duration::ZERO);
        self.adapter.round_trips().into_iter().chain([own]).collect()
    }
}

/// Why no server takes a new room: all are full, or none serves the type.
fn no_server(request: &RoutingRequest, room_type: RoomType, servers: &[ServerRegistration]) -> JoinError {
    let registered = request.room_type.as_ref().unwrap_or(&room_type);
    if servers.iter().any(|server| server.room_types.contains_key(registered)) {
        return refusal(&Rejection::NoCapacity(room_type).into());
    }
    JoinError::NotFound(format!("room type {room_type} is not served by any server"))
}

/// The server with the fewest rooms, other than this one, that can take a room of this type.
pub(super) fn least_loaded_other<'s>(
    servers: &'s [ServerRegistration],
    own: &ServerId,
    room_type: &RoomType,
) -> Option<&'s ServerRegistration> {
    let able = servers.iter().filter(|server| {
        server.server_id != *own
            && server.status == ServerStatus::Online
            && server.room_count < server.capacity
            && server.room_types.contains_key(room_type)
    });
    able.min_by_key(|server| server.room_count)
}
