//! Rooms for people who know each other: private ones, and seats for a group.
//!
//! A group gets all its seats or none. They are taken together in a room that has enough of them: if somebody else was
//! faster, those that were granted are given back, and a new room is made. Each player then has a session token for a seat
//! from which it seems to be away; so it comes to its room as everybody comes back to one.

#[cfg(feature = "gateway")]
pub(super) mod matches;
pub(super) mod repeated;
pub(super) mod seats;

use std::{sync::Arc, time::Duration};

use serde_json::Value;

use self::{repeated::Tokens, seats::preferring};
use super::{
    DistributedRoomManager, Inner,
    hosting::options_text,
    join::{ATTEMPTS, seats::is_joined_here},
    placement::codes::private_id,
    refusal::{is_room_closed, refusal},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, ServerList},
    clock::millis,
    model::{
        Metadata, NewRoom, PlayerId, Preferences, Public, RoomId, RoomQuery, RoomRegistration, RoomType, RoomTypeSpec,
        RoutingRequest, SeatId, SeatRelease, SeatRequest, SeatTarget, ServerEpoch, ServerId,
    },
    registry::Rejection,
    room::{GroupRequest, GroupSeats, JoinError, entry::token::SessionToken},
    routing::Plan,
};

/// Time between two attempts to remove a room that was placed in vain.
const TAKE_BACK_PAUSE: Duration = Duration::from_secs(1);
/// How many open rooms are looked at for a group.
const ROOMS_MAX: usize = 1_000;

impl DistributedRoomManager {
    /// Takes seats for several players in one room, of this server or another one: for all of them or for none. If this
    /// future is dropped, that still completes, and the seats fall free after their time.
    ///
    /// A request that is repeated on this manager within its hold time gets the same seats. A player who is in the room
    /// already gets no second seat there.
    ///
    /// # Errors
    /// [`JoinError::Invalid`] if the group is empty, names a player twice, is larger than the room, or is in it with
    /// tokens that this server does not know; else as
    /// [`join`](Self::join). After a timeout, seats on other servers may be held until their time is over.
    pub async fn reserve(&self, request: GroupRequest) -> Result<GroupSeats, JoinError> {
        self.reserve_near(request, Vec::new()).await
    }

    /// The same on the server that is [best for all](crate::guide::routing#the-server-for-a-group) players, given the
    /// preferences of each. A new room there is preferred to an open one further away.
    ///
    /// # Errors
    /// As [`reserve`](Self::reserve).
    pub async fn reserve_near(
        &self,
        request: GroupRequest,
        preferences: Vec<Preferences>,
    ) -> Result<GroupSeats, JoinError> {
        let (inner, request) = (Arc::clone(&self.inner), Public::parse(request)?);
        let seats = self.inner.tasks.spawn(async move { inner.reserve_group_once(request, &preferences).await });
        seats.await.unwrap_or_else(|error| Err(JoinError::Internal(format!("the task of the group failed: {error}"))))
    }
}

impl Inner {
    /// `request` has its players sorted. `earlier`: the response to an equal request.
    pub(super) async fn reserve_group(
        self: &Arc<Self>,
        request: &GroupRequest,
        preferences: &[Preferences],
        earlier: Option<&GroupSeats>,
    ) -> Result<GroupSeats, JoinError> {
        let server = self.require_accepting().await?;
        let players = &request.players;
        if players.is_empty() || !players.is_sorted_by(|one, next| one < next) {
            return Err(JoinError::Invalid("a group has one player at least, and each once".to_owned()));
        }
        if let Some(GroupSeats { room_id, players: issued }) = earlier
            && let Some(players) = self.complete_group(&server, room_id, request, issued).await?
        {
            return Ok(GroupSeats { room_id: room_id.clone(), players });
        }
        let (issued, servers) = (Tokens::new(), self.servers_for_group(preferences, &request.room_type).await?);
        let is_near = |room: &RoomRegistration| {
            servers.is_empty() || servers.iter().any(|near| room.server_id.as_ref() == Some(near))
        };
        for attempt in 0..ATTEMPTS {
            // Groups that have collided would all find the same open room again, so each makes its own.
            let open = if request.private || attempt > 0 { None } else { self.room_for(request, is_near).await? };
            let is_new = open.is_none();
            let room = if let Some(room) = open {
                room
            } else {
                let GroupRequest { room_type, options, metadata, private, .. } = request;
                self.place_room(&preferring(&servers), room_type, options, metadata, *private).await?
            };
            let seats = if free_seats(&room) < players.len() {
                let (count, most) = (players.len(), room.max_players);
                Err(JoinError::Invalid(format!("the group has {count} players, and the room {most} seats")))
            } else if is_new {
                self.seat_group(&server, &room.room_id, players, Duration::from_millis(request.hold_ms), &issued).await
            } else {
                self.complete_group(&server, &room.room_id, request, &issued).await
            };
            match seats {
                Ok(Some(players)) => return Ok(GroupSeats { room_id: room.room_id, players }),
                Ok(None) => {}
                Err(error) => {
                    if is_new {
                        self.take_back(&room).await;
                    }
                    return Err(error);
                }
            }
        }
        Err(JoinError::Unavailable("every room that was found had just been filled: try again".to_owned()))
    }

    /// Takes seats for those who are not in the room yet, and returns the tokens of all; `None` if the group needs another
    /// room.
    async fn complete_group(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room_id: &RoomId,
        request: &GroupRequest,
        issued: &Tokens,
    ) -> Result<Option<Tokens>, JoinError> {
        let seated = self.seated(room_id, &request.players).await?;
        let missing: Vec<PlayerId> = request.players.iter().filter(|id| !seated.contains_key(id)).cloned().collect();
        let known =
            seated.into_iter().map(|(id, token)| token.or_else(|| issued.get(&id).cloned()).map(|token| (id, token)));
        match known.collect::<Option<Tokens>>() {
            Some(known) => {
                let added =
                    self.seat_group(server, room_id, &missing, Duration::from_millis(request.hold_ms), issued).await?;
                Ok(added.map(|added| known.into_iter().chain(added).collect()))
            }
            None if missing.is_empty() => Err(JoinError::Invalid(format!(
                "these players already have seats in room {room_id}: use their session tokens, or ask for a private room"
            ))),
            None => Ok(None),
        }
    }

    /// An open public room with enough free seats: one of this server, or else the oldest.
    pub(super) async fn room_for(
        &self,
        request: &GroupRequest,
        is_wanted: impl Fn(&RoomRegistration) -> bool,
    ) -> Result<Option<RoomRegistration>, JoinError> {
        let query = RoomQuery {
            room_type: Some(request.room_type.clone()),
            has_space: Some(true),
            not_locked: Some(true),
            is_private: Some(false),
            metadata: request.metadata.clone(),
            limit: Some(ROOMS_MAX),
            ..RoomQuery::default()
        };
        let mut rooms = self.adapter.rooms(&query, Consistency::Local).await.map_err(|error| refusal(&error))?;
        let fits = |room: &RoomRegistration| free_seats(room) >= request.players.len().max(1);
        rooms.retain(|room| room.server_id.is_some() && fits(room) && is_wanted(room));
        let own = rooms.iter().position(|room| room.server_id.as_ref() == Some(&self.options.server_id));
        Ok((!rooms.is_empty()).then(|| rooms.swap_remove(own.unwrap_or(0))))
    }

    /// The session tokens of all players; `None` if the room takes no more of them. A token in `issued` is used again, so that
    /// the registry returns its seat if that is still held.
    async fn seat_group(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room_id: &RoomId,
        players: &[PlayerId],
        hold: Duration,
        issued: &Tokens,
    ) -> Result<Option<Tokens>, JoinError> {
        let (mut tokens, mut requests) = (Tokens::new(), Vec::new());
        for player_id in players {
            let earlier = issued.get(player_id).and_then(|text| SessionToken::parse(text));
            let token = earlier.map_or_else(|| SessionToken::random(SeatId::random()), |(_, token)| token);
            requests.push(SeatRequest {
                seat_id: token.seat_id(),
                player_id: player_id.clone(),
                target: SeatTarget::Room(room_id.clone()),
                caller: server.clone(),
                token: token.hash(),
                hold_ms: millis(hold),
                address_hash: 0,
            });
            tokens.insert(player_id.clone(), token.text(room_id));
        }
        let (grants, failure) = self.take_seats(&requests).await;
        let (here, mut elsewhere): (Vec<_>, Vec<_>) =
            grants.into_iter().partition(|grant| is_joined_here(grant, server));
        if let Some(grant) = here.last() {
            self.ensure_running(server, &grant.room)?;
        }
        // A seat on this server is joined at once; until its player comes, it is away.
        let away_ms = if failure.is_none() { millis(hold) } else { 0 };
        for grant in here {
            self.services.releases.release(SeatRelease {
                room_id: room_id.clone(),
                seat_id: grant.seat.seat_id,
                away_ms,
            });
        }
        if failure.is_some() {
            // A player who has a token already may be taking that seat.
            elsewhere.retain(|grant| !issued.contains_key(&grant.seat.player_id));
            self.free_unused_seats(&elsewhere).await;
        }
        match failure {
            None => Ok(Some(tokens)),
            Some(error) if is_room_closed(&error) => Ok(None),
            Some(AdapterError::Rejected(Rejection::RoomParked(_))) => Ok(None),
            Some(error) => Err(refusal(&error)),
        }
    }

    /// Registers a new room on the best server that can take it. Nobody has a seat in it yet.
    pub(super) async fn place_room(
        &self,
        preferences: &Preferences,
        room_type: &RoomType,
        options: &Value,
        metadata: &Metadata,
        is_private: bool,
    ) -> Result<RoomRegistration, JoinError> {
        if metadata.queue().is_none() {
            self.check_open(room_type)?;
        }
        let too_long = || JoinError::Invalid(format!("room type {room_type} has too long a name for private rooms"));
        let registered = if is_private { room_type.private().ok_or_else(too_long)? } else { room_type.clone() };
        let request = RoutingRequest {
            room_type: Some(registered.clone()),
            preferences: preferences.clone(),
            // Nobody in particular: the router only looks at the preferences.
            ..RoutingRequest::new(PlayerId::new("new-room").map_err(|error| JoinError::Internal(error.to_string()))?)
        };
        let room = NewRoom { options: options_text(options), ..NewRoom::new(registered, RoomTypeSpec::default()) };
        let register = |plan, servers| async {
            let placed = self.register_on_first(plan, servers, &room, metadata).await?;
            placed.ok_or_else(|| Rejection::NoCapacity(room_type.clone()).into())
        };
        self.place(&request, register).await
    }

    /// Registers a room on the first server of the plan that takes it, with that server's settings and this metadata.
    async fn register_on_first(
        &self,
        plan: Plan,
        servers: ServerList,
        room: &NewRoom,
        metadata: &Metadata,
    ) -> AdapterResult<Option<RoomRegistration>> {
        let candidates: Vec<ServerId> = match plan {
            Plan::Anywhere(candidates) => candidates,
            Plan::Nearest(tiers) => tiers.concat(),
        };
        let candidates = candidates.iter().filter_map(|id| servers.iter().find(|server| server.server_id == *id));
        for server in candidates {
            let mut spec = server.room_types.get(&room.room_type).cloned().unwrap_or_default();
            spec.metadata = spec.metadata.entries().clone().into_iter().chain(metadata.entries().clone()).collect();
            // A new code for each attempt: on Redis a failed one keeps its id reserved for a while.
            let room_id = room.room_type.is_private().then(|| private_id(&room.room_type)).transpose()?;
            match self.adapter.register_room(&server.server_epoch(), NewRoom { room_id, spec, ..room.clone() }).await {
                Ok(record) => return Ok(Some(record)),
                Err(error) if error.is_server_unfit() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Removes a room that was placed in vain. While the backend is away, it goes on trying in the background: a public room
    /// waits for its first player without a limit.
    pub(super) async fn take_back(&self, room: &RoomRegistration) {
        let (adapter, room) = (Arc::clone(&self.adapter), room.room_epoch());
        if adapter.unregister_room(&room, "nobody came").await.is_err_and(|error| error.is_temporary()) {
            let again = async move {
                loop {
                    tokio::time::sleep(TAKE_BACK_PAUSE).await;
                    let removed = match adapter.room(&room.room_id, Consistency::Linearizable).await {
                        Ok(Some(found)) if found.epoch == room.epoch && found.seat_count == 0 => {
                            adapter.unregister_room(&room, "nobody came").await
                        }
                        // Somebody has come since.
                        found => found.map(drop),
                    };
                    if !removed.is_err_and(|error| error.is_temporary()) {
                        return;
                    }
                }
            };
            self.tasks.spawn(self.cancel.clone().run_until_cancelled_owned(again));
        }
    }
}

fn free_seats(room: &RoomRegistration) -> usize {
    usize::try_from(room.max_players.saturating_sub(room.seat_count)).unwrap_or(usize::MAX)
}
