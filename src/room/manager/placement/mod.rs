//! Asks the router which servers may run a player's room.

mod codes;
pub(super) mod new_rooms;
mod routes;
mod single_rooms;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use super::{
    handovers::Handovers,
    hosting::{Hosting, orphans::is_reserved},
    local_server::LocalServer,
    refusal::refusal,
};
use crate::{
    adapter::{AdapterError, AdapterResult, Freshness, ServerList},
    model::{RoomType, RoundTrips, RoutingRequest, ServerRegistration},
    registry::Rejection,
    room::JoinError,
    routing::{Draw, Plan},
};

#[cfg(feature = "gateway")]
impl super::DistributedRoomManager {
    /// Whether any server runs rooms of this type.
    pub(crate) async fn is_served(&self, room_type: &RoomType) -> AdapterResult<bool> {
        let is_listed = crate::adapter::is_served(self.adapter().as_ref(), room_type, Freshness::Cached);
        Ok(self.parts.local.types.definition(room_type).is_some() || is_listed.await?)
    }
}

pub(crate) struct Placement {
    local: Arc<LocalServer>,
    hosting: Arc<Hosting>,
    handovers: Arc<Handovers>,
    /// How many placements were requested so far.
    turn: AtomicU64,
}

impl Placement {
    pub(super) fn new(hosting: Arc<Hosting>, handovers: Arc<Handovers>) -> Self {
        Self { local: Arc::clone(&hosting.local), hosting, handovers, turn: AtomicU64::new(0) }
    }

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
        let mut servers = if self.local.adapter.remote_registry().is_none() {
            self.local.server_list(Freshness::Current).await?
        } else if let Some(own) = self.own_record().filter(|own| self.local.options.router.chooses_local(request, own))
        {
            later = &[Freshness::Cached, Freshness::Current];
            Arc::new(vec![own])
        } else {
            later = &[Freshness::Current];
            self.local.server_list(Freshness::Cached).await?
        };
        let mut outcome = attempt(self.plan(request.clone(), &servers), Arc::clone(&servers)).await;
        for freshness in later {
            if !matches!(outcome, Err(AdapterError::Rejected(Rejection::NoCapacity(_)))) {
                break;
            }
            let next = self.local.server_list(*freshness).await?;
            if !Arc::ptr_eq(&next, &servers) {
                servers = next;
                outcome = attempt(self.plan(request.clone(), &servers), Arc::clone(&servers)).await;
            }
        }
        outcome.map_err(|error| match error {
            AdapterError::Rejected(Rejection::NoCapacity(room_type)) => no_server(request, room_type, &servers),
            error => refusal(error),
        })
    }

    /// This server's record, from what it knows itself; `None` while it takes no new rooms.
    fn own_record(&self) -> Option<ServerRegistration> {
        let epoch = self.local.registration().filter(|_| !self.hosting.is_reserving())?.epoch;
        let room_count = u32::try_from(self.hosting.table.len()).unwrap_or(u32::MAX);
        Some(ServerRegistration { room_count, ..ServerRegistration::new(&self.local.description(), epoch, 0) })
    }

    /// The servers that may run a player's room, as the router orders them.
    pub(super) fn plan(&self, mut request: RoutingRequest, servers: &[ServerRegistration]) -> Plan {
        let (router, own) = (&self.local.options.router, &self.local.options.server_id);
        if request.preferences.round_trips.is_empty() && router.wants_round_trips() {
            request.preferences.round_trips = self.own_round_trips();
        }
        let draw = Draw { turn: self.turn.fetch_add(1, Ordering::Relaxed), entropy: rand::random() };
        if !self.handovers.has_suspects() && !servers.iter().any(is_reserved) {
            return router.plan(&request, servers, own, draw);
        }
        let is_fit =
            |server: &&ServerRegistration| !self.handovers.is_suspect(&server.server_id) && !is_reserved(server);
        let fit: Vec<_> = servers.iter().filter(is_fit).cloned().collect();
        router.plan(&request, &fit, own, draw)
    }

    /// For players that sent no round trips: they are assumed to be near this server.
    fn own_round_trips(&self) -> RoundTrips {
        let own = (self.local.options.server_id.as_str().to_owned(), Duration::ZERO);
        self.local.adapter.round_trips().into_iter().chain([own]).collect()
    }
}

/// Why no server takes a new room: all are full, or none serves the type.
fn no_server(request: &RoutingRequest, room_type: RoomType, servers: &[ServerRegistration]) -> JoinError {
    let registered = request.room_type.as_ref().unwrap_or(&room_type);
    if servers.iter().any(|server| server.room_types.contains_key(registered)) {
        return refusal(Rejection::NoCapacity(room_type).into());
    }
    JoinError::NotFound(format!("room type {room_type} is not served by any server"))
}
