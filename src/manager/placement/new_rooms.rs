//! Finds or registers a room before anybody has a seat in it: for a private room, a group or a match.

use std::sync::Arc;

use super::{Placement, codes::private_id};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, Creator, Freshness, ServerList, retry},
    manager::{hosting::launch::options_text, refusal::refusal},
    model::{
        Metadata, NewRoom, PlayerId, Preferences, RoomId, RoomQuery, RoomRegistration, RoomType, RoomTypeSpec,
        RoutingRequest, ServerId,
    },
    registry::Rejection,
    room::{GroupRequest, JoinError},
    routing::{Plan, best_for_group},
    util::{key_order::InOrder, task::join_all},
};

/// Maximum number of open rooms considered for a group.
const ROOMS_MAX: usize = 1_000;

/// Describes a new room.
pub(crate) struct Wanted<'a> {
    room_type: &'a RoomType,
    options: InOrder<'a>,
    metadata: &'a Metadata,
    is_private: bool,
    creator: Creator,
    /// Set if several attempts must arrive at the same room.
    room_id: Option<RoomId>,
}

impl<'a> Wanted<'a> {
    /// Describes the public room that a join by type creates.
    pub(crate) fn by_join(room_type: &'a RoomType, options: InOrder<'a>, metadata: &'a Metadata) -> Self {
        Self { room_type, options, metadata, is_private: false, creator: Creator::Join, room_id: None }
    }

    /// Describes a group's room, whose id follows from a random number.
    pub(crate) fn numbered(request: &'a GroupRequest, number: u128) -> Result<Self, JoinError> {
        let GroupRequest { room_type, metadata, private, .. } = request;
        let options = request.ordered_options();
        let room_id = super::codes::numbered_id(room_type, *private, number);
        let room_id = Some(room_id.map_err(|error| JoinError::Invalid(error.to_string()))?);
        Ok(Self { room_type, options, metadata, is_private: *private, creator: Creator::Game, room_id })
    }
}

impl Placement {
    /// Returns the best servers for a group of players, or an empty list if the players have no preferences.
    pub(crate) async fn servers_for_group(
        &self,
        players: &[Preferences],
        room_type: &RoomType,
    ) -> Result<Vec<ServerId>, JoinError> {
        if players.is_empty() {
            return Ok(Vec::new());
        }
        let mut servers = best_for_group(players, room_type, &self.local.server_list(Freshness::Cached).await?);
        servers.retain(|server_id| !self.handovers.is_suspect(server_id));
        Ok(servers)
    }

    /// Finds an open public room with enough free seats. Prefers a local room, then the oldest.
    pub(crate) async fn room_for(
        &self,
        request: &GroupRequest,
        is_wanted: impl Fn(&RoomRegistration) -> bool,
    ) -> Result<Option<RoomRegistration>, JoinError> {
        let query = RoomQuery {
            limit: Some(ROOMS_MAX),
            ..RoomQuery::open(request.room_type.clone(), request.metadata.clone())
        };
        self.local.adapter.fetch_batch().await;
        let mut rooms = self.local.adapter.rooms(&query, Consistency::Local).await.map_err(refusal)?;
        let fits = |room: &RoomRegistration| free_seats(room) >= request.players.len().max(1);
        rooms.retain(|room| room.server_id.is_some() && fits(room) && is_wanted(room));
        rooms.sort_by_key(|room| room.server_id.as_ref() != Some(&self.local.options.server_id));
        self.local.adapter.skip_deserted(&mut rooms).await;
        Ok(rooms.into_iter().next())
    }

    /// Returns the open rooms on the servers that are nearest to a player: local ones first, then the oldest. Returns
    /// `None` if the router ignores distance, or no server has capacity; then any open room is better than a new one.
    pub(crate) async fn nearest_open_rooms(
        &self,
        request: RoutingRequest,
        room_type: &RoomType,
        metadata: &Metadata,
        consistency: Consistency,
    ) -> Result<Option<Vec<RoomId>>, JoinError> {
        let servers = self.local.server_list(Freshness::Cached).await?;
        let Plan::Nearest(tiers) = self.plan(request, &servers) else { return Ok(None) };
        let Some(nearest) = tiers.into_iter().find(|tier| !tier.is_empty()) else { return Ok(None) };
        let open = RoomQuery { limit: Some(ROOMS_MAX), ..RoomQuery::open(room_type.clone(), metadata.clone()) };
        // One query for each server reads only that server's rooms.
        let queries: Vec<_> = nearest.into_iter().map(|id| RoomQuery { server_id: Some(id), ..open.clone() }).collect();
        self.local.adapter.fetch_batch().await;
        let mut rooms = Vec::new();
        for answer in join_all(queries.iter().map(|query| self.local.adapter.rooms(query, consistency))).await {
            rooms.extend(answer.map_err(refusal)?);
        }
        rooms.sort_by_key(|room| (room.server_id.as_ref() != Some(&self.local.options.server_id), room.created_at));
        self.local.adapter.skip_deserted(&mut rooms).await;
        Ok(Some(rooms.into_iter().map(|room| room.room_id).collect()))
    }

    /// Registers a new room on the best server that can take it. Nobody has a seat in it yet.
    pub(crate) async fn place_room(
        &self,
        preferences: &Preferences,
        room_type: &RoomType,
        options: InOrder<'_>,
        metadata: &Metadata,
        is_private: bool,
        creator: Creator,
    ) -> Result<RoomRegistration, JoinError> {
        self.place_wanted(preferences, &Wanted { room_type, options, metadata, is_private, creator, room_id: None })
            .await
    }

    /// Returns the room if an earlier attempt has registered it.
    pub(crate) async fn find_placed(&self, wanted: &Wanted<'_>) -> AdapterResult<Option<RoomRegistration>> {
        let Some(room_id) = &wanted.room_id else { return Ok(None) };
        self.local.adapter.room(room_id, Consistency::Linearizable).await
    }

    pub(crate) async fn place_wanted(
        &self,
        preferences: &Preferences,
        wanted: &Wanted<'_>,
    ) -> Result<RoomRegistration, JoinError> {
        let seats = self.local.types.chosen_seats(wanted.room_type, wanted.options.value);
        self.place_with_seats(preferences, wanted, seats).await
    }

    /// Without `seats`, the room has those of its type.
    pub(crate) async fn place_with_seats(
        &self,
        preferences: &Preferences,
        wanted: &Wanted<'_>,
        seats: Option<u32>,
    ) -> Result<RoomRegistration, JoinError> {
        let Wanted { room_type, options, metadata, is_private, creator, .. } = *wanted;
        if creator == Creator::Join {
            self.local.types.check_creation(room_type)?;
        }
        if metadata.queue().is_none() {
            self.local.types.check_open(room_type)?;
        }
        let too_long = || JoinError::Invalid(format!("room type {room_type} has too long a name for private rooms"));
        let registered = if is_private { room_type.private().ok_or_else(too_long)? } else { room_type.clone() };
        let request = RoutingRequest {
            room_type: Some(registered.clone()),
            preferences: preferences.clone(),
            // Placeholder id: the router only uses the preferences.
            ..RoutingRequest::new(PlayerId::new("new-room").map_err(|error| JoinError::Internal(error.to_string()))?)
        };
        let room = NewRoom { options: options_text(options), ..NewRoom::new(registered, RoomTypeSpec::default()) };
        let register = |plan, servers| async {
            let placed = self.register_on_first(plan, servers, &room, wanted, seats).await?;
            placed.ok_or_else(|| Rejection::NoCapacity(room_type.clone()).into())
        };
        self.place(&request, register).await
    }

    /// Registers a room on the first candidate server that accepts it. Uses that server's room settings, with the
    /// given metadata and `seats`.
    async fn register_on_first(
        &self,
        plan: Plan,
        servers: ServerList,
        room: &NewRoom,
        wanted: &Wanted<'_>,
        seats: Option<u32>,
    ) -> AdapterResult<Option<RoomRegistration>> {
        let candidates: Vec<ServerId> = match plan {
            Plan::Anywhere(candidates) => candidates,
            Plan::Nearest(tiers) => tiers.concat(),
        };
        let candidates = candidates.iter().filter_map(|id| servers.iter().find(|server| server.server_id == *id));
        for server in candidates {
            let mut spec = server.room_types.get(&room.room_type).cloned().unwrap_or_default();
            spec.metadata = spec.metadata.merged(wanted.metadata);
            spec.max_players = spec.max_players.min(seats.unwrap_or(u32::MAX));
            // Generate a new room code for each attempt: on Redis, a failed attempt keeps its room id reserved for a
            // while.
            let code = room.room_type.kind().is_unlisted().then(|| private_id(&room.room_type)).transpose()?;
            let room = NewRoom { room_id: wanted.room_id.clone().or(code), spec, ..room.clone() };
            match self.local.adapter.register_room_for(wanted.creator, &server.server_epoch(), room).await {
                Ok(record) => return Ok(Some(record)),
                Err(AdapterError::Rejected(Rejection::RoomExists(_))) => return self.find_placed(wanted).await,
                Err(error) if error.is_server_unfit() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Removes a room that was placed but not used. Retries in the background while the backend is unavailable, because
    /// a public room that nobody has joined never ends by itself.
    pub(crate) async fn remove_unused_room(&self, room: &RoomRegistration) {
        let adapter = Arc::clone(&self.local.adapter);
        let room = room.room_epoch();
        if adapter.unregister_room(&room, "nobody came").await.is_err_and(|error| error.is_temporary()) {
            self.local.spawn_until_stopped(async move {
                let remove = || async {
                    match adapter.room(&room.room_id, Consistency::Linearizable).await? {
                        Some(found) if found.epoch == room.epoch && found.seat_count == 0 => {
                            adapter.unregister_room(&room, "nobody came").await
                        }
                        // The room is gone, or is in use after all.
                        _ => Ok(()),
                    }
                };
                let _ = retry(remove).await;
            });
        }
    }
}

pub(crate) fn free_seats(room: &RoomRegistration) -> usize {
    usize::try_from(room.max_players.saturating_sub(room.seat_count)).unwrap_or(usize::MAX)
}

/// Builds preferences that make the router choose the first of these servers.
pub(crate) fn preferring(servers: &[ServerId]) -> Preferences {
    Preferences { preferred_server_id: servers.first().cloned(), ..Preferences::default() }
}
