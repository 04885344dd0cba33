//! Finds a seat for one join attempt: by reservation, by room id or by room type.

use serde_json::Value;

use super::Joins;
use crate::{
    adapter::{AdapterError, Creator, Freshness},
    manager::{
        entry::attempt::Join,
        hosting::{launch::options_text, ownership::Owner},
        refusal::{is_room_closed, refusal, room_not_open},
        seats::Found,
    },
    model::{Metadata, RoomId, RoomType, RoutingRequest, SeatId, SeatRequest, SeatTarget, ServerRegistration},
    registry::Rejection,
    room::{JoinError, JoinTarget, Redirect},
    routing::Plan,
    util::key_order::KeyOrder,
};

impl Joins {
    /// Takes a seat in the join's target: a specific room, or any room of a type.
    pub(super) async fn find_seat(&self, seat: &SeatRequest, join: &mut Join) -> Result<Found, JoinError> {
        match (&join.request.target, join.request.reservation) {
            (JoinTarget::Room(room_id), Some(seat_id)) => match self.take_reserved(seat, room_id, seat_id).await {
                // Recreate a single or named room that has ended since the reservation.
                Ok(Err(_)) | Err(JoinError::NotFound(_))
                    if seat_id.team().is_none() && self.local.types.type_by_name(room_id).is_some() =>
                {
                    self.reserve_in(seat, &room_id.clone(), join).await
                }
                // A held seat starts a new room, which may end before a player from another server arrives.
                Ok(Err(_)) | Err(JoinError::NotFound(_))
                    if let Some(refusal) = self.hosting.table.refusal_in_create(room_id, None) =>
                {
                    Err(refusal)
                }
                Err(error) => Err(error),
                Ok(Ok(found)) => Ok(found),
                Ok(Err(_)) if let Some(new @ JoinTarget::New { .. }) = join.wanted.as_deref() => {
                    Box::pin(self.reserve_in_new(seat, &new.clone(), join)).await
                }
                Ok(Err(room_type)) => {
                    let any = JoinTarget::Type {
                        room_type: room_type.clone(),
                        options: Value::Null,
                        metadata: Metadata::default(),
                    };
                    self.reserve_any(
                        &SeatRequest { target: seat_target(&any, &KeyOrder::Unknown), ..seat.clone() },
                        room_type,
                        join,
                    )
                    .await
                }
            },
            (JoinTarget::Room(room_id), None) => {
                let room_id = room_id.clone();
                if join.may_have_held_seat
                    && let Some(grant) = Box::pin(self.seats.confirm_by_player(seat, &room_id)).await?
                {
                    return Ok(Found::Here(Box::new(grant)));
                }
                self.reserve_in(seat, &room_id, join).await
            }
            (JoinTarget::Type { room_type, .. }, _) if join.held_seats.is_some() => {
                Box::pin(self.reserve_held_or_any(seat, room_type.clone(), join)).await
            }
            (JoinTarget::Type { room_type, .. }, _) => self.reserve_any(seat, room_type.clone(), join).await,
            (target @ (JoinTarget::Private { .. } | JoinTarget::New { .. }), _) => {
                Box::pin(self.reserve_in_new(seat, &target.clone(), join)).await
            }
        }
    }

    /// Takes a seat in a room that is created for it.
    async fn reserve_in_new(
        &self,
        seat: &SeatRequest,
        target: &JoinTarget,
        join: &mut Join,
    ) -> Result<Found, JoinError> {
        let (JoinTarget::Private { room_type, options, metadata } | JoinTarget::New { room_type, options, metadata }) =
            target
        else {
            return Err(JoinError::Internal("this join creates no room".to_owned()));
        };
        let is_private = matches!(target, JoinTarget::Private { .. });
        join.budget.check()?;
        let options = join.options_order.apply(options);
        let room = self
            .placement
            .place_room(&join.request.preferences, room_type, options, metadata, is_private, Creator::Join)
            .await?;
        join.budget.record(&room.room_id);
        match self.reserve_in(seat, &room.room_id, join).await {
            Ok(found) => Ok(found),
            Err(error) if is_private => {
                self.placement.remove_unused_room(&room).await;
                Err(error)
            }
            // Others may be in a listed room by now, so it stays. Clients repeat the call after this error.
            Err(JoinError::NotFound(_)) => {
                Err(JoinError::Unavailable("other players have just filled the new room: try again".to_owned()))
            }
            Err(error) => Err(error),
        }
    }

    /// Takes a seat in any open room of a type, or in a new one.
    pub(super) async fn reserve_any(
        &self,
        seat: &SeatRequest,
        room_type: RoomType,
        join: &mut Join,
    ) -> Result<Found, JoinError> {
        // A join for a private room never falls back to another room.
        if room_type.kind().is_unlisted() {
            return Err(JoinError::NotFound("the private room is full, locked or gone".to_owned()));
        }
        self.local.types.check_open(&room_type)?;
        if let SeatTarget::Type { metadata, .. } = &seat.target {
            self.hosting.claim_open_if_sharing(&room_type, metadata).await;
        }
        if let Some(choice) = self.seat_choice(join) {
            return Box::pin(self.reserve_with_fewer_seats(seat, choice)).await;
        }
        let grant = if let Err(forbidden) = self.local.types.check_creation(&room_type).and(join.budget.check()) {
            // Without candidate servers the registry finds an open room, but creates none.
            self.seats.reserve(seat.clone()).await.map_err(|error| match error {
                AdapterError::Rejected(Rejection::NoCapacity(_)) => forbidden,
                error => refusal(error),
            })?
        } else {
            let request = RoutingRequest {
                room_type: Some(room_type),
                preferences: join.request.preferences.clone(),
                ..RoutingRequest::new(seat.player_id.clone())
            };
            self.placement.place(&request, |plan, _| self.seats.reserve(with_plan(seat.clone(), plan))).await?
        };
        if grant.created {
            join.budget.record(&grant.room.room_id);
        }
        Ok(Found::of(grant, &seat.caller))
    }

    /// Takes a seat in the given room. A parked room is claimed first, by this or another server. A missing single or
    /// named room is created.
    async fn reserve_in(&self, seat: &SeatRequest, room_id: &RoomId, join: &mut Join) -> Result<Found, JoinError> {
        self.hosting.claim_if_sharing(room_id).await;
        match self.seats.reserve_in_room(seat, room_id).await {
            Err(AdapterError::Rejected(Rejection::RoomParked(_))) => {
                match self.hosting.owner(&seat.caller, room_id).await? {
                    Owner::Elsewhere(record) => Ok(Found::Elsewhere(Redirect::to(&record, None))),
                    Owner::Here(_) => self.seats.reserve_in_room(seat, room_id).await.map_err(refusal),
                }
            }
            Err(AdapterError::Rejected(Rejection::RoomUnknown(_))) => {
                let is_single =
                    self.placement.is_single(room_id).await? && self.placement.ensure_single(room_id).await?.is_some();
                if !is_single && let Some(redirect) = Box::pin(self.create_named(room_id, join)).await? {
                    return Ok(Found::Elsewhere(redirect));
                }
                self.seats.reserve_in_room(seat, room_id).await.map_err(|error| match error {
                    AdapterError::Rejected(Rejection::RoomUnknown(_)) => {
                        JoinError::Unavailable(format!("room {room_id} has just ended: try again"))
                    }
                    error => refusal(error),
                })
            }
            outcome => outcome.map_err(refusal),
        }
    }

    /// Takes the seat that was held for a redirected player, or another seat in the same room if the reservation is
    /// gone. Returns `Ok(Err(room_type))` if the player needs another room.
    async fn take_reserved(
        &self,
        seat: &SeatRequest,
        room_id: &RoomId,
        seat_id: SeatId,
    ) -> Result<Result<Found, RoomType>, JoinError> {
        // Skip the owner lookup for a local room: the seat confirmation fails if the owner has changed.
        if let Some(room) = self.hosting.table.room(room_id)
            && let Some(grant) = self.seats.confirm(room.core().room_epoch(), seat_id, seat.token).await?
        {
            return Ok(Ok(Found::Here(Box::new(grant))));
        }
        let room_type = match self.hosting.owner(&seat.caller, room_id).await {
            Ok(Owner::Elsewhere(record)) => return Ok(Ok(Found::Elsewhere(Redirect::to(&record, Some(seat_id))))),
            Ok(Owner::Here(record)) => match self.seats.confirm(record.room_epoch(), seat_id, seat.token).await? {
                Some(grant) => return Ok(Ok(Found::Here(Box::new(grant)))),
                // Do not grant a new seat in a match: another player may have filled the place in the team.
                None if seat_id.team().is_some() => {
                    return Err(JoinError::NotFound(
                        "this seat in the match is gone: enter the queue again".to_owned(),
                    ));
                }
                None => record.room_type,
            },
            Err(JoinError::NotFound(_)) => {
                let servers = self.local.server_list(Freshness::Cached).await?;
                return served_type(room_id, &servers).map(Err).ok_or_else(|| room_not_open(room_id));
            }
            Err(error) => return Err(error),
        };
        match self.seats.reserve_in_room(seat, room_id).await {
            Err(error) if is_room_closed(&error) => Ok(Err(room_type)),
            outcome => outcome.map(Ok).map_err(refusal),
        }
    }
}

/// Converts a join target for the registry. The router adds the candidate servers later.
pub(super) fn seat_target(target: &JoinTarget, order: &KeyOrder) -> SeatTarget {
    match target {
        JoinTarget::Room(room_id) => SeatTarget::Room(room_id.clone()),
        JoinTarget::Type { room_type, options, metadata }
        | JoinTarget::Private { room_type, options, metadata }
        | JoinTarget::New { room_type, options, metadata } => {
            let room_type = room_type.clone();
            let metadata = metadata.clone();
            let options = options_text(order.apply(options));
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

/// Derives the type of a removed room from its id, if any server runs that type. Returns `None` for a private room, so
/// that invited players are not placed with strangers.
fn served_type(room_id: &RoomId, servers: &[ServerRegistration]) -> Option<RoomType> {
    room_id.possible_types().find(|room_type| servers.iter().any(|server| server.room_types.contains_key(room_type)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, NewServer, RoomTypeSpec, ServerId};

    #[test]
    fn room_type_is_derived_from_the_room_id() {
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
            assert_eq!(served_type(&room_id, &servers), named.map(room_type), "{room_id}");
        }
    }
}
