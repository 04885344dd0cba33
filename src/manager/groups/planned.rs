//! Creates a room and seats a group in steps that any server can repeat, also while another one is at work.
//!
//! The plan names the room to try first, and the seed gives all ids. An attempt with an unknown outcome undoes nothing,
//! because another attempt may have completed it. Unused seats expire.

use serde::{Deserialize, Serialize};

use super::{Groups, check_players, repeated::Tokens, too_large};
use crate::{
    adapter::{AdapterError, Consistency},
    calls::waker::{Cause, claim_anywhere},
    manager::{
        DistributedRoomManager,
        entry::policy::ROOMS_TRIED_MAX,
        hosting::start::Milestone,
        placement::new_rooms::{Wanted, free_seats, preferring},
        refusal::{is_room_closed, refusal, room_not_open},
        seats::{REQUESTS_MAX, is_joined_here},
        seed::Seed,
    },
    model::{PlayerId, Preferences, Public, RoomId, RoomRegistration, RoomState, SeatId, SeatRequest, SeatTarget},
    registry::limits,
    room::{GroupRequest, GroupSeats, JoinError, SessionToken},
    util::{
        crash_point::crash_point,
        gather::Gather,
        task::{join_all, try_join_all},
    },
};

/// Where a group gets its seats.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum GroupPlan {
    New,
    /// This room, or a new one if it has no space any more.
    Open(RoomId),
    Only(RoomId),
    /// A refusal is a plan too: an earlier attempt may have caused it, whose plan then wins.
    Refuse(JoinError),
}

impl DistributedRoomManager {
    /// Chooses a room in which no player of the group has a seat. Changes nothing.
    pub(crate) async fn plan_group(
        &self,
        request: &Public<GroupRequest>,
        preferences: &[Preferences],
        only: Option<RoomId>,
    ) -> Result<GroupPlan, JoinError> {
        let groups = &self.parts.groups;
        let mut players = request.players.clone();
        players.sort_unstable();
        check_players(&players)?;
        limits::hold(request.hold_ms).map_err(|rejection| refusal(rejection.into()))?;
        groups.local.types.check_open(&request.room_type)?;
        if let Some(room_id) = only {
            return Ok(groups.obstacle(&room_id, request).await?.map_or(GroupPlan::Only(room_id), GroupPlan::Refuse));
        }
        let servers = groups.placement.servers_for_group(preferences, &request.room_type).await?;
        Ok(match groups.open_room(request, &servers).await? {
            // The group that has just registered this room is about to take its seats.
            Some(room) if room.state == RoomState::Creating && room.seat_count == 0 => GroupPlan::New,
            Some(room) if groups.obstacle(&room.room_id, request).await?.is_none() => GroupPlan::Open(room.room_id),
            _ => GroupPlan::New,
        })
    }

    /// Waits for the start of the room that another attempt has placed for an empty group; `None` if there is no such
    /// room. Unlike `seat_as_planned`, this does not place it again if it ends meanwhile.
    pub(crate) async fn resume_creation(
        &self,
        request: &GroupRequest,
        seed: Seed,
    ) -> Result<Option<GroupSeats>, JoinError> {
        let placed = self.parts.placement.find_placed(&wanted(request, &seed, 0)?).await;
        let Some(room) = placed.map_err(refusal)? else { return Ok(None) };
        Attempt { groups: &self.parts.groups, request, seed, milestone: Milestone::Saved }.in_room(room).await
    }

    /// Carries out a plan. The group may be empty. With `saves`, the room has a snapshot afterwards.
    pub(crate) async fn seat_as_planned(
        &self,
        request: &Public<GroupRequest>,
        preferences: &[Preferences],
        (plan, seed): (GroupPlan, Seed),
        saves: bool,
    ) -> Result<GroupSeats, JoinError> {
        let milestone = if saves { Milestone::Saved } else { Milestone::Created };
        let attempt = Attempt { groups: &self.parts.groups, request, seed, milestone };
        match plan {
            GroupPlan::Refuse(error) => Err(error),
            GroupPlan::Only(room_id) => {
                if attempt.groups.may_create(&room_id, request) && attempt.groups.record(&room_id).await?.is_none() {
                    attempt
                        .groups
                        .local
                        .env
                        .calls
                        .waker
                        .start(&room_id, Cause::Request, false)
                        .await
                        .map_err(refusal)?;
                }
                attempt.in_existing(&room_id).await?.ok_or_else(|| room_not_open(&room_id))
            }
            GroupPlan::Open(room_id) => attempt.in_any(Some(&room_id), preferences).await,
            GroupPlan::New => attempt.in_any(None, preferences).await,
        }
    }
}

impl Groups {
    async fn record(&self, room_id: &RoomId) -> Result<Option<RoomRegistration>, JoinError> {
        self.local.adapter.room(room_id, Consistency::Linearizable).await.map_err(refusal)
    }

    /// Whether this is the id of a single or named room of the wanted type.
    fn may_create(&self, room_id: &RoomId, request: &GroupRequest) -> bool {
        self.local.types.type_by_name(room_id).is_some_and(|room_type| room_type.defined() == request.room_type)
    }

    /// Returns why a room cannot take the group.
    async fn obstacle(&self, room_id: &RoomId, request: &GroupRequest) -> Result<Option<JoinError>, JoinError> {
        let Some(room) = self.record(room_id).await? else {
            return Ok((!self.may_create(room_id, request)).then(|| room_not_open(room_id)));
        };
        if room.room_type.defined() != request.room_type {
            return Ok(Some(JoinError::Invalid(format!("room {room_id} has the type {}", room.room_type.defined()))));
        }
        let held = self.local.adapter.held_seats(room_id).await.map_err(refusal)?;
        let mut seated = self.local.adapter.players(room_id).await.map_err(refusal)?;
        seated.extend(held.into_iter().map(|(player_id, _)| player_id));
        if let Some(player_id) = request.players.iter().find(|player_id| seated.contains(player_id)) {
            return Ok(Some(JoinError::Invalid(format!("player {player_id} already has a seat in room {room_id}"))));
        }
        Ok((free_seats(&room) < request.players.len()).then(|| room_not_open(room_id)))
    }
}

struct Attempt<'a> {
    groups: &'a Groups,
    request: &'a GroupRequest,
    seed: Seed,
    milestone: Milestone,
}

impl Attempt<'_> {
    /// Tries `open` and then a series of new rooms, since other players may fill each one first.
    async fn in_any(&self, open: Option<&RoomId>, preferences: &[Preferences]) -> Result<GroupSeats, JoinError> {
        let placement = &self.groups.placement;
        let request = self.request;
        self.groups.local.require_accepting().await?;
        let series = (0..ROOMS_TRIED_MAX).map(|number| wanted(request, &self.seed, number));
        let series = series.collect::<Result<Vec<_>, _>>()?;
        let placed = try_join_all(series.iter().map(|wanted| placement.find_placed(wanted))).await.map_err(refusal)?;
        // Go on where earlier attempts have stopped.
        let reached = placed.iter().rposition(Option::is_some);
        if reached.is_none()
            && let Some(open) = open
        {
            match self.in_existing(open).await {
                Ok(Some(seats)) => return Ok(seats),
                Ok(None) | Err(JoinError::Refused { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        let near = preferring(&placement.servers_for_group(preferences, &request.room_type).await?);
        for (wanted, placed) in series.iter().zip(placed).skip(reached.unwrap_or(0)) {
            let room = match placed {
                Some(room) => room,
                None => placement.place_wanted(&near, wanted).await?,
            };
            crash_point("backend::placed").await;
            if (room.max_players as usize) < request.players.len() {
                placement.remove_unused_room(&room).await;
                return Err(too_large(request, &room));
            }
            if let Some(seats) = self.in_room(room).await? {
                return Ok(seats);
            }
        }
        Err(JoinError::Invalid("other players have filled each new room first: ask for a private one".to_owned()))
    }

    async fn in_existing(&self, room_id: &RoomId) -> Result<Option<GroupSeats>, JoinError> {
        self.groups.hosting.claim_if_sharing(room_id).await;
        let Some(room) = self.groups.record(room_id).await? else { return Ok(None) };
        self.in_room(room).await
    }

    /// Returns `None` if the room cannot take all players.
    async fn in_room(&self, mut room: RoomRegistration) -> Result<Option<GroupSeats>, JoinError> {
        if room.state == RoomState::Parked {
            room = claim_anywhere(self.groups.local.adapter.as_ref(), room).await.map_err(refusal)?;
        }
        let players = self.take_seats(&room.room_id).await?;
        if players.is_some() || room.state == RoomState::Creating {
            self.groups.hosting.wait_for_start(&room, self.milestone).await?;
        }
        Ok(players.map(|players| GroupSeats { room_id: room.room_id, players }))
    }

    async fn take_seats(&self, room_id: &RoomId) -> Result<Option<Tokens>, JoinError> {
        let Groups { local, hosting, seats, .. } = self.groups;
        let GroupRequest { players, hold_ms, .. } = self.request;
        let caller = local.require_accepting().await?;
        let mut outcomes = Vec::new();
        for players in players.chunks(REQUESTS_MAX) {
            let requests = players.iter().map(|player_id| {
                let token = self.token(room_id, player_id);
                local.adapter.reserve_seat(SeatRequest {
                    seat_id: token.seat_id(),
                    player_id: player_id.clone(),
                    target: SeatTarget::Room(room_id.clone()),
                    caller: caller.clone(),
                    token: token.hash(),
                    hold_ms: *hold_ms,
                    address_hash: 0,
                })
            });
            outcomes.extend(join_all(requests).await);
        }
        let mut grants: Vec<_> = outcomes.iter().flatten().cloned().collect();
        let running = hosting.table.room(room_id);
        grants.retain(|grant| running.as_ref().is_none_or(|room| room.player(&grant.seat.player_id).is_none()));
        // The registry marks local seats as joined at once. Mark them as away until their players connect.
        for grant in grants.iter().filter(|grant| is_joined_here(grant, &caller)) {
            local.env.host.seat_releases.release(room_id.clone(), grant.seat.seat_id, *hold_ms);
        }
        let failure: Option<AdapterError> = outcomes.into_iter().find_map(Result::err);
        match failure {
            None => Ok(Some(players.iter().map(|id| (id.clone(), self.token(room_id, id).text(room_id))).gather())),
            Some(error) if is_room_closed(&error) => {
                seats.free_unused_seats(&grants).await;
                Ok(None)
            }
            Some(error) => Err(refusal(error)),
        }
    }

    fn token(&self, room_id: &RoomId, player_id: &PlayerId) -> SessionToken {
        let derive = |part| self.seed.derive(&[part, room_id.as_str(), player_id.as_str()]);
        SessionToken::new(SeatId(derive("seat")), derive("secret").to_be_bytes())
    }
}

fn wanted<'a>(request: &'a GroupRequest, seed: &Seed, number: usize) -> Result<Wanted<'a>, JoinError> {
    Wanted::numbered(request, seed.derive(&["room", &number.to_string()]))
}
