//! Private rooms and seat reservations for groups.
//!
//! A group gets all its seats or none. If another join fills the room first, the granted seats are released and a new
//! room is created. Each player gets a session token for its seat, and enters the room with an ordinary reconnect.

pub(super) mod matches;
pub(super) mod planned;
mod repeated;

use std::{sync::Arc, time::Duration};

use self::repeated::{RecentGroups, Tokens};
use super::{
    DistributedRoomManager,
    hosting::{Hosting, start::Milestone},
    local_server::LocalServer,
    placement::{
        Placement,
        new_rooms::{free_seats, preferring},
    },
    refusal::{is_room_closed, refusal},
    seats::{Seats, is_joined_here},
};
use crate::{
    adapter::{AdapterError, Creator},
    clock::millis,
    manager::entry::policy::ROOMS_TRIED_MAX,
    model::{
        PlayerId, Preferences, Public, RoomId, RoomRegistration, RoomState, SeatId, SeatRequest, SeatTarget,
        ServerEpoch, ServerId,
    },
    protocol::lenient,
    registry::Rejection,
    room::{GroupRequest, GroupSeats, JoinError, SessionToken},
    util::{gather::Gather, task::spawn_detached},
};

impl DistributedRoomManager {
    /// Reserves seats for several players in one room on any server, either for all of them or for none. If this future
    /// is dropped, the reservation still completes, and the seats expire after the hold time.
    ///
    /// A request that is repeated on this manager within its hold time gets the same seats. A player who is in the room
    /// already gets no second seat there. The call waits for a new room's `on_create`, whose error is returned as
    /// [`JoinError::Refused`].
    ///
    /// # Errors
    /// [`JoinError::Invalid`] if the group is empty, names a player twice, is larger than the room, or is already in
    /// the room with tokens that this server does not know; otherwise as [`join`](Self::join). After a timeout, seats
    /// on other servers may be held until they expire.
    pub async fn reserve(&self, request: GroupRequest) -> Result<GroupSeats, JoinError> {
        self.reserve_near(request, Vec::new()).await
    }

    /// Reserves seats like `reserve`, on the best server for the group: by round trips, then by region and distance,
    /// and then by load. A new room on that server is preferred to an open room further away.
    ///
    /// # Errors
    /// As [`reserve`](Self::reserve).
    pub async fn reserve_near(
        &self,
        request: GroupRequest,
        preferences: Vec<Preferences>,
    ) -> Result<GroupSeats, JoinError> {
        let groups = Arc::clone(&self.parts.groups);
        let request = Public::parse(request)?;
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

    /// Reserves seats for a group in an open or new room. The players in `request` must be sorted. `earlier` is the
    /// response to an identical earlier request.
    async fn reserve_group(
        &self,
        request: &GroupRequest,
        preferences: &[Preferences],
        earlier: Option<&GroupSeats>,
    ) -> Result<GroupSeats, JoinError> {
        let server = self.local.require_accepting().await?;
        let players = &request.players;
        check_players(players)?;
        if let Some(GroupSeats { room_id, players: issued }) = earlier
            && let Some(players) = self.complete_group(&server, room_id, request, issued).await?
        {
            return Ok(GroupSeats { room_id: room_id.clone(), players });
        }
        let issued = Tokens::new();
        let servers = self.placement.servers_for_group(preferences, &request.room_type).await?;
        for attempt in 0..ROOMS_TRIED_MAX {
            // Create a new room on a retry. Otherwise, competing groups would pick the same open room again.
            let open = if attempt > 0 { None } else { self.open_room(request, &servers).await? };
            let is_new = open.is_none();
            let room = if let Some(room) = open {
                room
            } else {
                let GroupRequest { room_type, metadata, private, .. } = request;
                let options = request.ordered_options();
                self.placement
                    .place_room(&preferring(&servers), room_type, options, metadata, *private, Creator::Game)
                    .await?
            };
            let seats = if free_seats(&room) < players.len() {
                Err(too_large(request, &room))
            } else if is_new {
                self.seat_group(&server, &room.room_id, players, Duration::from_millis(request.hold_ms), &issued).await
            } else {
                self.complete_group(&server, &room.room_id, request, &issued).await
            };
            if is_new && seats.is_err() {
                self.placement.remove_unused_room(&room).await;
            }
            match (seats?, self.hosting.wait_for_start(&room, Milestone::Created).await) {
                (Some(players), Ok(())) => return Ok(GroupSeats { room_id: room.room_id, players }),
                (_, Err(error)) if is_new => return Err(error),
                // The room is full, or it has failed with another caller's options.
                _ => {}
            }
        }
        Err(JoinError::Unavailable("every room that was found had just been filled: try again".to_owned()))
    }

    /// Finds an open room for the group on one of `servers`, or on any server if there are none.
    async fn open_room(
        &self,
        request: &GroupRequest,
        servers: &[ServerId],
    ) -> Result<Option<RoomRegistration>, JoinError> {
        let is_near = |room: &RoomRegistration| {
            servers.is_empty() || servers.iter().any(|near| room.server_id.as_ref() == Some(near))
        };
        if request.private {
            return Ok(None);
        }
        if !lenient::is_empty(&request.options) && self.local.types.check_creation(&request.room_type).is_ok() {
            return Err(JoinError::Invalid(format!(
                "an open room may have a client's options instead of these: reserve a private room, or do not let \
                 clients create rooms of type {}",
                request.room_type
            )));
        }
        self.hosting.claim_open_if_sharing(&request.room_type, &request.metadata).await;
        // Another group is about to take its seats in such a room, and has only a few attempts.
        let awaits_creator = |room: &RoomRegistration| room.state == RoomState::Creating && room.seat_count == 0;
        self.placement.room_for(request, |room| is_near(room) && !awaits_creator(room)).await
    }

    /// Reserves seats for the players not yet in the room. Returns all players' tokens, or `None` if the group needs
    /// another room.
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

    /// Reserves the seats and returns their session tokens, or `None` if the room cannot take all players. Reuses the
    /// tokens in `issued`, so that the registry returns the same seats if they are still held.
    async fn seat_group(
        &self,
        server: &ServerEpoch,
        room_id: &RoomId,
        players: &[PlayerId],
        hold: Duration,
        issued: &Tokens,
    ) -> Result<Option<Tokens>, JoinError> {
        let mut tokens = Tokens::new();
        let mut requests = Vec::new();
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
        // The registry marks local seats as joined at once. Mark them as away until their players connect.
        let away_ms = if failure.is_none() { millis(hold) } else { 0 };
        for grant in here {
            self.local.env.host.seat_releases.release(room_id.clone(), grant.seat.seat_id, away_ms);
        }
        if failure.is_some() {
            // Keep seats whose tokens were issued earlier: their players may be joining right now.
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

/// Checks a group whose players are sorted.
fn check_players(players: &[PlayerId]) -> Result<(), JoinError> {
    if players.is_empty() || !players.is_sorted_by(|one, next| one < next) {
        return Err(JoinError::Invalid("a group has one player at least, and each once".to_owned()));
    }
    Ok(())
}

fn too_large(request: &GroupRequest, room: &RoomRegistration) -> JoinError {
    let count = request.players.len();
    let most = room.max_players;
    JoinError::Invalid(format!("the group has {count} players, and the room {most} seats"))
}
