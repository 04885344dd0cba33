//! Gets a player a seat: the calls of the registry, and what follows from each reply.

use std::{sync::Arc, time::Duration};

use serde_json::Value;

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, Freshness},
    model::{
        Metadata, RoomClaim, RoomEpoch, RoomFailure, RoomId, RoomRegistration, RoomState, RoomType, RoutingRequest,
        SeatConfirmation, SeatGrant, SeatId, SeatRelease, SeatRequest, SeatState, SeatTarget, ServerEpoch,
        ServerRegistration, TokenHash,
    },
    registry::{Rejection, may_try},
    room::{
        JoinError, JoinTarget, Redirect,
        entry::{attempt::Join, token::SessionToken},
        manager::{
            Inner,
            hosting::options_text,
            placement::least_loaded_other,
            refusal::{is_room_closed, is_seat_lost, refusal, room_not_open},
        },
    },
    routing::Plan,
    util::log_limit::log_limited,
};

/// How many times a command is sent while its outcome is unknown, before the player gets an error.
const TRIES: usize = 3;
/// Time between attempts to find out whether a seat was granted.
const SEAT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Where a player's seat is.
pub(in crate::room::manager) enum Found {
    /// In a room of this server; the seat is joined.
    Here(Box<SeatGrant>),
    /// In a room of another server.
    Elsewhere(Redirect),
}

impl Found {
    pub(in crate::room::manager) fn of(grant: SeatGrant, caller: &ServerEpoch) -> Self {
        if is_joined_here(&grant, caller) {
            return Self::Here(Box::new(grant));
        }
        Self::Elsewhere(redirect(&grant.room, Some(grant.seat.seat_id)))
    }
}

pub(in crate::room::manager) fn is_joined_here(grant: &SeatGrant, caller: &ServerEpoch) -> bool {
    grant.room.server_id.as_ref() == Some(&caller.server_id) && grant.seat.state == SeatState::Joined
}

/// Whether this server or another one owns a room, with the room's record.
pub(in crate::room::manager) enum Owner {
    Here(RoomRegistration),
    Elsewhere(RoomRegistration),
}

impl Inner {
    /// Takes a seat in the room, or in a room of the type, that the player asks for.
    pub(super) async fn find_seat(self: &Arc<Self>, seat: &SeatRequest, join: &mut Join) -> Result<Found, JoinError> {
        match (&join.request.target, join.request.reservation) {
            (JoinTarget::Room(room_id), Some(seat_id)) => match self.take_reserved(seat, room_id, seat_id).await? {
                Ok(found) => Ok(found),
                Err(room_type) => {
                    let any = JoinTarget::Type {
                        room_type: room_type.clone(),
                        options: Value::Null,
                        metadata: Metadata::default(),
                    };
                    self.reserve_any(&SeatRequest { target: seat_target(&any), ..seat.clone() }, room_type, join).await
                }
            },
            (JoinTarget::Room(room_id), None) => self.reserve_in(seat, room_id).await,
            (JoinTarget::Type { room_type, .. }, _) => self.reserve_any(seat, room_type.clone(), join).await,
            (JoinTarget::Private { room_type, options, metadata }, _) => {
                join.budget.check()?;
                let room = self.place_room(&join.request.preferences, room_type, options, metadata, true).await?;
                join.budget.record(&room.room_id);
                let found = self.reserve_in(seat, &room.room_id).await;
                if found.is_err() {
                    self.take_back(&room).await;
                }
                found
            }
        }
    }

    /// Takes a seat in any open room of a type, or in a new one.
    async fn reserve_any(
        self: &Arc<Self>,
        seat: &SeatRequest,
        room_type: RoomType,
        join: &mut Join,
    ) -> Result<Found, JoinError> {
        // Who was on its way to a private room gets into no other.
        if room_type.is_private() {
            return Err(JoinError::NotFound("the private room is full, locked or gone".to_owned()));
        }
        self.check_open(&room_type)?;
        let grant = if let Err(exhausted) = join.budget.check() {
            // Without candidate servers the registry finds an open room, but creates none.
            self.reserve(seat.clone()).await.map_err(|error| match error {
                AdapterError::Rejected(Rejection::NoCapacity(_)) => exhausted,
                error => refusal(&error),
            })?
        } else {
            let request = RoutingRequest {
                room_type: Some(room_type),
                preferences: join.request.preferences.clone(),
                ..RoutingRequest::new(seat.player_id.clone())
            };
            self.place(&request, |plan, _| self.reserve(with_plan(seat.clone(), plan))).await?
        };
        if grant.created {
            join.budget.record(&grant.room.room_id);
        }
        Ok(Found::of(grant, &seat.caller))
    }

    /// Takes a seat in one room. A parked room is claimed first, here or by another server; a single one is created.
    async fn reserve_in(self: &Arc<Self>, seat: &SeatRequest, room_id: &RoomId) -> Result<Found, JoinError> {
        match self.reserve_in_room(seat, room_id).await {
            Err(AdapterError::Rejected(Rejection::RoomParked(_))) => match self.owner(&seat.caller, room_id).await? {
                Owner::Elsewhere(record) => Ok(Found::Elsewhere(redirect(&record, None))),
                Owner::Here(_) => self.reserve_in_room(seat, room_id).await.map_err(|error| refusal(&error)),
            },
            Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) if self.ensure_single(room_id).await?.is_some() => {
                self.reserve_in_room(seat, room_id).await.map_err(|error| refusal(&error))
            }
            outcome => outcome.map_err(|error| refusal(&error)),
        }
    }

    /// Takes the seat that was held when the player was redirected, or another one in that room if it is gone. The inner
    /// error is the room's type, if the player needs another room.
    async fn take_reserved(
        self: &Arc<Self>,
        seat: &SeatRequest,
        room_id: &RoomId,
        seat_id: SeatId,
    ) -> Result<Result<Found, RoomType>, JoinError> {
        // A room that runs here need not be looked up: the confirmation fails if another server owns it by now.
        if let Some(room) = self.table.room(room_id)
            && let Some(grant) = self.confirm(room.core().room_epoch(), seat_id, seat.token).await?
        {
            return Ok(Ok(Found::Here(Box::new(grant))));
        }
        let room_type = match self.owner(&seat.caller, room_id).await {
            Ok(Owner::Elsewhere(record)) => return Ok(Ok(Found::Elsewhere(redirect(&record, Some(seat_id))))),
            Ok(Owner::Here(record)) => match self.confirm(record.room_epoch(), seat_id, seat.token).await? {
                Some(grant) => return Ok(Ok(Found::Here(Box::new(grant)))),
                // Somebody else may have replaced the player in its team.
                None if seat_id.team().is_some() => {
                    return Err(JoinError::NotFound(
                        "this seat in the match is gone: enter the queue again".to_owned(),
                    ));
                }
                None => record.room_type,
            },
            Err(JoinError::NotFound(_)) => {
                let servers = self.server_list(Freshness::Cached).await?;
                return type_of(room_id, &servers).map(Err).ok_or_else(|| room_not_open(room_id));
            }
            Err(error) => return Err(error),
        };
        match self.reserve_in_room(seat, room_id).await {
            Err(error) if is_room_closed(&error) => Ok(Err(room_type)),
            outcome => outcome.map(Ok).map_err(|error| refusal(&error)),
        }
    }

    /// Frees a seat in a room of this server if it is only held. Returns whether the seat is free now.
    pub(in crate::room::manager) async fn free_held_seat(self: &Arc<Self>, room_id: &RoomId, seat_id: SeatId) -> bool {
        let Some(room) = self.table.room(room_id) else { return false };
        // The id may come from a client. With a random token, only a held seat can be confirmed.
        match self.confirm_seat(room.core().room_epoch(), seat_id, SessionToken::random(seat_id).hash()).await {
            Ok(_) => {
                self.give_back(room_id.clone(), seat_id);
                self.services.releases.flush().await;
                true
            }
            Err(error) => matches!(error, AdapterError::Rejected(Rejection::SeatUnknown(_))),
        }
    }

    /// Frees a seat that nobody will take.
    pub(super) fn give_back(&self, room_id: RoomId, seat_id: SeatId) {
        self.services.releases.release(SeatRelease { room_id, seat_id, away_ms: 0 });
    }

    pub(super) async fn reserve_in_room(
        self: &Arc<Self>,
        seat: &SeatRequest,
        room_id: &RoomId,
    ) -> AdapterResult<Found> {
        let grant = self.reserve(SeatRequest { target: SeatTarget::Room(room_id.clone()), ..seat.clone() }).await?;
        Ok(Found::of(grant, &seat.caller))
    }

    /// Takes a seat with one command of the registry.
    pub(in crate::room::manager) async fn reserve(self: &Arc<Self>, request: SeatRequest) -> AdapterResult<SeatGrant> {
        let answer = self.retry(|| self.adapter.reserve_seat(request.clone())).await;
        if let Err(AdapterError::Timeout(_)) = &answer {
            self.free_unconfirmed_seat(move |adapter| {
                let request = request.clone();
                async move { adapter.reserve_seat(request).await }
            });
        }
        answer.inspect_err(|error| self.check_registration_after(error))
    }

    /// Sends a command, and repeats it while its outcome is unknown.
    async fn retry<T, F: Future<Output = AdapterResult<T>>>(&self, mut ask: impl FnMut() -> F) -> AdapterResult<T> {
        let mut answer = ask().await;
        for _ in 1..TRIES {
            // Without a lease a retry would fail as well: the player should try another server.
            if !matches!(answer, Err(AdapterError::Timeout(_))) || !self.services.lease.may_act() {
                break;
            }
            match ask().await {
                // This one was not sent, so the outcome is as unknown as before.
                Err(AdapterError::Unavailable(_)) => break,
                known => answer = known,
            }
        }
        answer
    }

    /// Frees a seat that may have been granted although the player got an error: repeats the call until its outcome is known.
    fn free_unconfirmed_seat<F>(self: &Arc<Self>, ask: impl Fn(Arc<dyn DistributedAdapter>) -> F + Send + 'static)
    where
        F: Future<Output = AdapterResult<SeatGrant>> + Send,
    {
        let inner = Arc::clone(self);
        self.tasks.spawn(async move {
            while !inner.cancel.is_cancelled() {
                tokio::time::sleep(SEAT_CHECK_INTERVAL).await;
                match ask(Arc::clone(&inner.adapter)).await {
                    Err(error) if error.is_temporary() => {}
                    Err(_) => return,
                    Ok(grant) => {
                        return inner.give_back(grant.room.room_id, grant.seat.seat_id);
                    }
                }
            }
        });
    }

    /// Turns a held seat into a joined one; `None` if the seat is gone, or the room has another epoch by now.
    async fn confirm(
        self: &Arc<Self>,
        room: RoomEpoch,
        seat_id: SeatId,
        token: TokenHash,
    ) -> Result<Option<SeatGrant>, JoinError> {
        match self.confirm_seat(room, seat_id, token).await {
            Ok(grant) => Ok(Some(grant)),
            Err(error) if is_seat_lost(&error) => Ok(None),
            Err(error) => Err(refusal(&error)),
        }
    }

    async fn confirm_seat(
        self: &Arc<Self>,
        room: RoomEpoch,
        seat_id: SeatId,
        token: TokenHash,
    ) -> AdapterResult<SeatGrant> {
        let confirmation = SeatConfirmation { room, seat_id, token };
        let answer = self.retry(|| self.adapter.confirm_seat(confirmation.clone())).await;
        if let Err(AdapterError::Timeout(_)) = &answer {
            self.free_unconfirmed_seat(move |adapter| {
                let confirmation = confirmation.clone();
                async move { adapter.confirm_seat(confirmation).await }
            });
        }
        answer
    }

    /// Finds a room's owner. A parked room is claimed; if this server cannot, the result is a server that can.
    pub(in crate::room::manager) async fn owner(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room_id: &RoomId,
    ) -> Result<Owner, JoinError> {
        for _ in 0..TRIES {
            let room = self.adapter.room(room_id, Consistency::Linearizable).await.map_err(|error| refusal(&error))?;
            let record = room.ok_or_else(|| room_not_open(room_id))?;
            match record.state {
                RoomState::Orphaned => break,
                RoomState::Parked => {
                    if let Some(owner) = self.claim_parked(server, record).await? {
                        return Ok(owner);
                    }
                }
                RoomState::Creating | RoomState::Live if record.server_id.as_ref() == Some(&server.server_id) => {
                    return Ok(Owner::Here(record));
                }
                RoomState::Creating | RoomState::Live => return Ok(Owner::Elsewhere(record)),
            }
        }
        Err(refusal(&AdapterError::Rejected(Rejection::RoomOrphaned(room_id.clone()))))
    }

    /// Claims a parked room, or finds a server that can. `None` if another server has claimed it first.
    async fn claim_parked(
        self: &Arc<Self>,
        server: &ServerEpoch,
        record: RoomRegistration,
    ) -> Result<Option<Owner>, JoinError> {
        let is_hopeless = |failure: &&RoomFailure| !may_try(failure, self.options.release, server.epoch);
        if let Some(failure) = record.failure.as_ref().filter(is_hopeless) {
            // Its players ask again and again: the registry need not refuse each of them.
            let failed = Rejection::RoomFailed { room_id: record.room_id.clone(), reason: failure.reason.clone() };
            return Err(refusal(&AdapterError::Rejected(failed)));
        }
        if self.definition(&record.room_type).is_some() {
            match self.claim(server, record.room_epoch()).await {
                Ok(claimed) => return Ok(Some(Owner::Here(claimed))),
                Err(AdapterError::Rejected(Rejection::RoomOwned(_))) => return Ok(None),
                Err(AdapterError::Rejected(Rejection::ServerFull(_) | Rejection::ServerDraining(_))) => {}
                Err(error) => return Err(refusal(&error)),
            }
        }
        let servers = self.server_list(Freshness::Current).await?;
        let Some(other) = least_loaded_other(&servers, &server.server_id, &record.room_type) else {
            let full = format!("no server has the capacity to restore room {}: try again", record.room_id);
            return Err(JoinError::Unavailable(full));
        };
        let (server_id, server_address) = (Some(other.server_id.clone()), other.player_address());
        Ok(Some(Owner::Elsewhere(RoomRegistration { server_id, server_address, ..record })))
    }

    /// Claims a room without an owner and starts it from its snapshot.
    pub(in crate::room::manager) async fn claim(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room: RoomEpoch,
    ) -> AdapterResult<RoomRegistration> {
        let claim = RoomClaim { claimant: server.clone(), room };
        let record = self.retry(|| self.adapter.claim_room(claim.clone())).await?;
        if let Err(error) = self.ensure_running(server, &record) {
            log_limited!(error, room = %record.room_id, %error, "a claimed room cannot be started here");
        }
        Ok(record)
    }
}

/// What the registry is asked for; without candidate servers, since those are the router's.
pub(super) fn seat_target(target: &JoinTarget) -> SeatTarget {
    match target {
        JoinTarget::Room(room_id) => SeatTarget::Room(room_id.clone()),
        JoinTarget::Type { room_type, options, metadata } | JoinTarget::Private { room_type, options, metadata } => {
            let (room_type, metadata, options) = (room_type.clone(), metadata.clone(), options_text(options));
            SeatTarget::Type { room_type, metadata, candidates: Vec::new(), options }
        }
    }
}

fn with_plan(seat: SeatRequest, plan: Plan) -> SeatRequest {
    let SeatTarget::Type { room_type, metadata, options, .. } = seat.target else { return seat };
    let target = match plan {
        Plan::Anywhere(candidates) => SeatTarget::Type { room_type, metadata, candidates, options },
        Plan::Nearest(tiers) => SeatTarget::Nearest { room_type, metadata, tiers, options },
    };
    SeatRequest { target, ..seat }
}

pub(in crate::room::manager) fn redirect(record: &RoomRegistration, reservation: Option<SeatId>) -> Redirect {
    Redirect {
        server_id: record.server_id.clone(),
        address: record.server_address.clone(),
        room_type: record.room_type.clone(),
        room_id: record.room_id.clone(),
        reservation,
        session_token: None,
    }
}

/// The type in a room id that the registry made, if a server serves it: a room that is gone has no record. `None` for a
/// private room, whose code has capital letters: who was invited there must not meet strangers elsewhere.
fn type_of(room_id: &RoomId, servers: &[ServerRegistration]) -> Option<RoomType> {
    let (name, number) = room_id.as_str().rsplit_once('-')?;
    if number.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return None;
    }
    // On Redis, the id names a shard of the type, such as `arena__0` or `arena#0`.
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let named = [Some(name), stem.strip_suffix("__"), stem.strip_suffix('#')].into_iter().flatten();
    let is_served = |room_type: &RoomType| servers.iter().any(|server| server.room_types.contains_key(room_type));
    named.filter_map(|name| RoomType::new(name).ok()).find(is_served)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, NewServer, RoomTypeSpec, ServerId};

    #[test]
    fn the_id_of_a_room_that_is_gone_names_a_type_that_is_served() {
        let room_type = |name: &str| RoomType::new(name).expect("a valid type");
        let room_types = ["arena", "race#1"].map(|name| (room_type(name), RoomTypeSpec::default())).into();
        let new = NewServer::new(ServerId::new("s1").expect("a valid id"), "127.0.0.1", 1);
        let servers = [ServerRegistration::new(&NewServer { room_types, ..new }, Epoch(1), 0)];
        for (room_id, named) in [
            ("arena-17", Some("arena")),
            ("arena#0-hk3j", Some("arena")),
            ("arena__0-hk3j2k4l5m", Some("arena")),
            ("race#1-17", Some("race#1")),
            ("race#1#0-hk3j", Some("race#1")),
            ("arena#x-17", None),
            ("chess#0-hk3j", None),
            ("arena-HK3J", None),
            ("lobby", None),
        ] {
            let room_id = RoomId::new(room_id).expect("a valid id");
            assert_eq!(type_of(&room_id, &servers), named.map(room_type), "{room_id}");
        }
    }
}
