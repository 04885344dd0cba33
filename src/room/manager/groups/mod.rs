//! Rooms for people who know each other: private ones, and seats for a group.
//!
//! A group gets all its seats or none. They are taken together in a room that has enough of them: if somebody else was
//! faster, those that were granted are given back, and a new room is made. Each player then has a session token for a seat
//! from which it seems to be away; so it comes to its room as everybody comes back to one.

#[cfg(feature = "gateway")]
pub(super) mod matches;
mod repeated;

use std::{sync::Arc, time::Duration};

use self::repeated::{RecentGroups, Tokens};
use super::{
    DistributedRoomManager,
    hosting::Hosting,
    local_server::LocalServer,
    placement::{
        Placement,
        new_rooms::{free_seats, preferring},
    },
    refusal::{is_room_closed, refusal},
    seats::{Seats, is_joined_here},
};
use crate::{
    adapter::AdapterError,
    clock::millis,
    model::{PlayerId, Preferences, Public, RoomId, RoomRegistration, SeatId, SeatRequest, SeatTarget, ServerEpoch},
    registry::Rejection,
    room::{
        GroupRequest, GroupSeats, JoinError,
        entry::{policy::ROOMS_TRIED_MAX, token::SessionToken},
    },
    util::{gather::Gather, task::spawn_detached},
};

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
        let (groups, request) = (Arc::clone(&self.parts.groups), Public::parse(request)?);
        let seats = spawn_detached(async move { groups.reserve_once(request, &preferences).await });
        seats.await.unwrap_or_else(|error| Err(JoinError::Internal(format!("the task of the group failed: {error}"))))
    }
}

pub(super) struct Groups {
    local: Arc<LocalServer>,
    hosting: Arc<Hosting>,
    placement: Arc<Placement>,
    seats: Seats,
    recent: RecentGroups,
}

impl Groups {
    pub(super) fn new(hosting: Arc<Hosting>, placement: Arc<Placement>) -> Self {
        let local = Arc::clone(&hosting.local);
        Self { seats: Seats { local: Arc::clone(&local) }, local, hosting, placement, recent: RecentGroups::default() }
    }

    /// `request` has its players sorted. `earlier`: the response to an equal request.
    async fn reserve_group(
        &self,
        request: &GroupRequest,
        preferences: &[Preferences],
        earlier: Option<&GroupSeats>,
    ) -> Result<GroupSeats, JoinError> {
        let server = self.local.require_accepting().await?;
        let players = &request.players;
        if players.is_empty() || !players.is_sorted_by(|one, next| one < next) {
            return Err(JoinError::Invalid("a group has one player at least, and each once".to_owned()));
        }
        if let Some(GroupSeats { room_id, players: issued }) = earlier
            && let Some(players) = self.complete_group(&server, room_id, request, issued).await?
        {
            return Ok(GroupSeats { room_id: room_id.clone(), players });
        }
        let (issued, servers) =
            (Tokens::new(), self.placement.servers_for_group(preferences, &request.room_type).await?);
        let is_near = |room: &RoomRegistration| {
            servers.is_empty() || servers.iter().any(|near| room.server_id.as_ref() == Some(near))
        };
        for attempt in 0..ROOMS_TRIED_MAX {
            // Groups that have collided would all find the same open room again, so each makes its own.
            let open =
                if request.private || attempt > 0 { None } else { self.placement.room_for(request, is_near).await? };
            let is_new = open.is_none();
            let room = if let Some(room) = open {
                room
            } else {
                let GroupRequest { room_type, options, metadata, private, .. } = request;
                self.placement.place_room(&preferring(&servers), room_type, options, metadata, *private).await?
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
                        self.placement.take_back(&room).await;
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
        &self,
        server: &ServerEpoch,
        room_id: &RoomId,
        request: &GroupRequest,
        issued: &Tokens,
    ) -> Result<Option<Tokens>, JoinError> {
        let seated = self.seated(room_id, &request.players).await?;
        let is_missing = |id: &&PlayerId| seated.iter().all(|(present, _)| present != *id);
        let missing: Vec<PlayerId> = request.players.iter().filter(is_missing).cloned().collect();
        let known =
            seated.into_iter().map(|(id, token)| token.or_else(|| issued.get(&id).cloned()).map(|token| (id, token)));
        match known.collect::<Option<Vec<_>>>() {
            Some(known) => {
                let added =
                    self.seat_group(server, room_id, &missing, Duration::from_millis(request.hold_ms), issued).await?;
                Ok(added.map(|added| known.into_iter().chain(added).gather()))
            }
            None if missing.is_empty() => Err(JoinError::Invalid(format!(
                "these players already have seats in room {room_id}: use their session tokens, or ask for a private room"
            ))),
            None => Ok(None),
        }
    }

    /// The session tokens of all players; `None` if the room takes no more of them. A token in `issued` is used again, so that
    /// the registry returns its seat if that is still held.
    async fn seat_group(
        &self,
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
        let (grants, failure) = self.seats.take_seats(&requests).await;
        let (here, mut elsewhere): (Vec<_>, Vec<_>) =
            grants.into_iter().partition(|grant| is_joined_here(grant, server));
        if let Some(grant) = here.last() {
            self.hosting.ensure_running(server, &grant.room)?;
        }
        // A seat on this server is joined at once; until its player comes, it is away.
        let away_ms = if failure.is_none() { millis(hold) } else { 0 };
        for grant in here {
            self.local.services.releases.release(room_id.clone(), grant.seat.seat_id, away_ms);
        }
        if failure.is_some() {
            // A player who has a token already may be taking that seat.
            elsewhere.retain(|grant| !issued.contains_key(&grant.seat.player_id));
            self.seats.free_unused_seats(&elsewhere).await;
        }
        match failure {
            None => Ok(Some(tokens)),
            Some(error) if is_room_closed(&error) => Ok(None),
            Some(AdapterError::Rejected(Rejection::RoomParked(_))) => Ok(None),
            Some(error) => Err(refusal(error)),
        }
    }
}
