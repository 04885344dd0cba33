//! Asks the router which servers may run a player's room.

mod codes;
mod forecast;
pub(super) mod new_rooms;
mod routes;
mod single_rooms;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde_json::json;

use self::forecast::{Forecast, Pending};
use super::{
    handovers::Handovers,
    hosting::{Hosting, orphans::is_reserved},
    local_server::LocalServer,
    refusal::refusal,
};
use crate::{
    adapter::{AdapterError, AdapterResult, Freshness, PlacementList, ServerList},
    model::{
        RoomRegistration, RoomType, RoundTrips, RoutingRequest, SeatGrant, ServerId, ServerRegistration,
        encoding::server_keys::LOAD,
    },
    registry::Rejection,
    room::JoinError,
    routing::{Draw, Plan},
};

impl super::DistributedRoomManager {
    /// Whether any server runs rooms of this type.
    pub(crate) async fn is_served(&self, room_type: &RoomType) -> AdapterResult<bool> {
        let is_listed = self.adapter().is_served(room_type, Freshness::Cached);
        Ok(self.parts.local.types.definition(room_type).is_some() || is_listed.await?)
    }
}

pub(crate) struct Placement {
    local: Arc<LocalServer>,
    hosting: Arc<Hosting>,
    handovers: Arc<Handovers>,
    forecast: Mutex<Forecast>,
    /// Apart, because named rooms take no turns of the router.
    named_forecast: Mutex<Forecast>,
}

/// The result of a request that may create a room.
pub(super) trait Placed {
    /// Whether the request prefers an open room to a new one.
    const FILLS_OPEN_ROOMS: bool;

    fn new_room(&self) -> Option<&RoomRegistration>;
}

impl Placed for SeatGrant {
    const FILLS_OPEN_ROOMS: bool = true;

    fn new_room(&self) -> Option<&RoomRegistration> {
        self.created.then_some(&self.room)
    }
}

impl Placed for RoomRegistration {
    const FILLS_OPEN_ROOMS: bool = false;

    fn new_room(&self) -> Option<&RoomRegistration> {
        Some(self)
    }
}

/// Reports a placement's outcome on drop, so that a cancelled one does not stay pending.
struct PendingGuard<'a> {
    forecast: &'a Mutex<Forecast>,
    pending: Pending,
    owner: Option<ServerId>,
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        self.forecast.lock().finish(&self.pending, self.owner.take());
    }
}

impl Placement {
    pub(super) fn new(hosting: Arc<Hosting>, handovers: Arc<Handovers>) -> Self {
        let (forecast, named_forecast) = Default::default();
        Self { local: Arc::clone(&hosting.local), hosting, handovers, forecast, named_forecast }
    }

    /// Calls `attempt` with the router's plan and the server list used for that plan. With a remote registry, the
    /// cheapest list is tried first: this server alone (if the router prefers it), then the cached list, then a fresh
    /// list. A node that gets batches also tries a fresh list. Only a `NoCapacity` error moves on to the next list.
    pub(super) async fn place<T: Placed, F: Future<Output = AdapterResult<T>>>(
        &self,
        request: &RoutingRequest,
        attempt: impl Fn(Plan, ServerList) -> F,
    ) -> Result<T, JoinError> {
        if let Some(room_type) = request.room_type.as_ref().filter(|room_type| room_type.kind().has_fixed_id()) {
            return Err(JoinError::NotFound(format!("{} is a single room: join it by its name", room_type.defined())));
        }
        let own = || self.own_record().filter(|own| self.local.options.router.chooses_local(request, own));
        let lists = self.local.adapter.placement_lists();
        let mut later = lists.iter().filter_map(|list| match list {
            PlacementList::Own => None,
            PlacementList::All(freshness) => Some(*freshness),
        });
        let mut servers = match lists.contains(&PlacementList::Own).then(own).flatten() {
            Some(own) => Arc::new(vec![own]),
            None => self.local.server_list(later.next().unwrap_or(Freshness::Current)).await?,
        };
        let attempt = move |servers: &ServerList| {
            let (plan, guard) = self.begin(request, servers, T::FILLS_OPEN_ROOMS);
            let outcome = attempt(plan, Arc::clone(servers));
            async move {
                let placed = outcome.await?;
                if let Some(mut guard) = guard {
                    guard.owner = placed.new_room().and_then(|room| room.server_id.clone());
                }
                Ok(placed)
            }
        };
        let mut outcome = attempt(&servers).await;
        for freshness in later {
            if !matches!(outcome, Err(AdapterError::Rejected(Rejection::NoCapacity(_)))) {
                break;
            }
            self.local.adapter.fetch_batch().await;
            let next = self.local.server_list(freshness).await?;
            if !Arc::ptr_eq(&next, &servers) {
                servers = next;
                outcome = attempt(&servers).await;
            }
        }
        outcome.map_err(|error| match error {
            AdapterError::Rejected(Rejection::NoCapacity(room_type)) => self.no_server(request, room_type, &servers),
            error => refusal(error),
        })
    }

    /// The error for a failed placement: no server has a place now, or none serves the type.
    fn no_server(&self, request: &RoutingRequest, room_type: RoomType, servers: &[ServerRegistration]) -> JoinError {
        let registered = request.room_type.as_ref().unwrap_or(&room_type);
        if !self.is_defined(registered, servers) {
            return JoinError::NotFound(format!("room type {room_type} is not served by any server"));
        }
        let lacks_memory =
            servers.iter().any(|server| server.room_types.contains_key(registered) && server.lacks_memory());
        let remedy = if lacks_memory { "give the servers more memory" } else { "raise the capacity" };
        JoinError::Unavailable(format!("{} or {remedy}", Rejection::NoCapacity(room_type)))
    }

    /// Whether one of `servers`, or this server, defines the type.
    fn is_defined(&self, room_type: &RoomType, servers: &[ServerRegistration]) -> bool {
        // The list lacks this server if it has just stopped or lost its lease.
        let is_unlisted = servers.iter().all(|server| server.server_id != self.local.options.server_id);
        servers.iter().any(|server| server.room_types.contains_key(room_type))
            || (is_unlisted && self.local.types.definition(room_type).is_some())
    }

    /// Builds this server's record from local state; `None` while it accepts no new rooms.
    fn own_record(&self) -> Option<ServerRegistration> {
        let epoch = self.local.registration().filter(|_| !self.hosting.is_reserving())?.epoch;
        let mut record = ServerRegistration::new(&self.local.description(), epoch, 0);
        record.room_count = self.hosting.room_count();
        record.capacity = self.local.capacity();
        if let Some(load) = self.local.load.borrow().filter(|load| load.fits.is_some()) {
            record.metadata = record.metadata.with(LOAD, Some(json!(load)));
        }
        Some(record)
    }

    /// Returns the candidate servers for a player's room, in the router's order of preference.
    pub(super) fn plan(&self, request: RoutingRequest, servers: &[ServerRegistration]) -> Plan {
        let turn = self.forecast.lock().turn();
        self.call_router(request, servers, turn)
    }

    /// Plans a placement using the forecast server loads, and records the placement as pending.
    fn begin(
        &self,
        request: &RoutingRequest,
        servers: &ServerList,
        fills_open_rooms: bool,
    ) -> (Plan, Option<PendingGuard<'_>>) {
        let spec = servers.iter().find_map(|server| server.room_types.get(request.room_type.as_ref()?));
        let seats = spec.map_or(1, |spec| spec.max_players);
        let mut forecast = self.forecast.lock();
        let plan = self.call_router(request.clone(), &forecast.expected(servers, seats), forecast.turn());
        let pending =
            first_of(&plan).map(|server_id| forecast.begin(server_id, if fills_open_rooms { seats } else { 1 }));
        (plan, pending.map(|pending| PendingGuard { forecast: &self.forecast, pending, owner: None }))
    }

    fn call_router(&self, mut request: RoutingRequest, servers: &[ServerRegistration], turn: u64) -> Plan {
        let router = &self.local.options.router;
        let own = &self.local.options.server_id;
        if request.preferences.round_trips.is_empty() && router.wants_round_trips() {
            request.preferences.round_trips = self.own_round_trips();
        }
        let draw = Draw { turn, entropy: rand::random() };
        let has_failing_link = !self.local.failing_links.borrow().is_empty();
        if !has_failing_link && !self.handovers.has_suspects() && !servers.iter().any(is_reserved) {
            return router.plan(&request, servers, own, draw);
        }
        let is_fit =
            |server: &&ServerRegistration| !self.handovers.is_suspect(&server.server_id) && !is_reserved(server);
        // A slow room is better than one that its players may not reach. Those who prefer a server may be connected to it.
        let is_reached = |server: &ServerRegistration| {
            !self.local.failing_links.borrow().is_failing(&server.server_id)
                || request.preferences.preferred_server_id.as_ref() == Some(&server.server_id)
        };
        let (reached, unreached): (Vec<_>, Vec<_>) = servers.iter().filter(is_fit).cloned().partition(is_reached);
        let plan = router.plan(&request, &reached, own, draw);
        if first_of(&plan).is_some() || unreached.is_empty() {
            return plan;
        }
        router.plan(&request, &[reached, unreached].concat(), own, draw)
    }

    /// Returns this server's round-trip times to all servers. If a player sends no measurements, the router uses these
    /// times, assuming that the player is near this server.
    fn own_round_trips(&self) -> RoundTrips {
        let own = (self.local.options.server_id.as_str().to_owned(), Duration::ZERO);
        self.local.adapter.round_trips().into_iter().chain([own]).collect()
    }
}

fn first_of(plan: &Plan) -> Option<&ServerId> {
    match plan {
        Plan::Anywhere(candidates) => candidates.first(),
        Plan::Nearest(tiers) => tiers.iter().flatten().next(),
    }
}
