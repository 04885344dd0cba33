//! Takes, confirms and frees seats in the registry, including after commands with an unknown outcome.

use std::{sync::Arc, time::Duration};

use super::{
    local_server::LocalServer,
    refusal::{is_room_closed, is_seat_lost, refusal, room_not_open},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter},
    model::{
        RoomEpoch, RoomId, SeatConfirmation, SeatGrant, SeatId, SeatRelease, SeatRequest, SeatState, SeatTarget,
        ServerEpoch, TokenHash,
    },
    registry::{Rejection, limits::RELEASES_MAX},
    room::{JoinError, Redirect, RoomHandle, SessionToken},
    util::task::{join_all, spawn},
};

/// Time between attempts to find out whether a seat was granted.
const SEAT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of concurrent seat requests. On Raft they share a commit.
pub(super) const REQUESTS_MAX: usize = 128;

/// Where a player's seat is.
pub(crate) enum Found {
    /// The seat is in a local room, and is marked as joined.
    Here(Box<SeatGrant>),
    /// The seat is in a room on another server.
    Elsewhere(Redirect),
}

impl Found {
    pub(crate) fn of(grant: SeatGrant, caller: &ServerEpoch) -> Self {
        if is_joined_here(&grant, caller) {
            return Self::Here(Box::new(grant));
        }
        Self::Elsewhere(Redirect::to(&grant.room, Some(grant.seat.seat_id)))
    }

    pub(crate) fn room_id(&self) -> &RoomId {
        match self {
            Self::Here(grant) => &grant.room.room_id,
            Self::Elsewhere(redirect) => &redirect.room_id,
        }
    }
}

pub(crate) fn is_joined_here(grant: &SeatGrant, caller: &ServerEpoch) -> bool {
    grant.room.server_id.as_ref() == Some(&caller.server_id) && grant.seat.state == SeatState::Joined
}

#[derive(Clone)]
pub(crate) struct Seats {
    pub(super) local: Arc<LocalServer>,
}

impl Seats {
    /// Frees a seat in a local room if the seat is held but not yet joined. Returns whether the seat is free now.
    pub(crate) async fn free_held_seat(&self, room: &RoomHandle, seat_id: SeatId) -> bool {
        // The seat id may come from a client, so check that no player has joined on this seat. The check confirms the
        // seat with a random token, which succeeds only while the seat is still held.
        match self.confirm_seat(room.core().room_epoch(), seat_id, SessionToken::random(seat_id).hash()).await {
            Ok(_) => {
                self.give_back(room.id().clone(), seat_id);
                self.local.env.host.seat_releases.flush().await;
                true
            }
            Err(error) => matches!(error, AdapterError::Rejected(Rejection::SeatUnknown(_))),
        }
    }

    /// Like [`free_held_seat`](Self::free_held_seat), in a room of another server. After a failure the seat expires.
    pub(crate) async fn free_seat_held_elsewhere(&self, room_id: &RoomId, seat_id: SeatId) {
        let Ok(Some(room)) = self.local.adapter.room(room_id, Consistency::Local).await else { return };
        let token = SessionToken::random(seat_id).hash();
        let confirmation = SeatConfirmation { room: room.room_epoch(), seat_id, token };
        if let Ok(grant) = self.local.adapter.confirm_seat(confirmation).await {
            self.free_unused_seats(&[grant]).await;
        }
    }

    /// Frees a seat that nobody will take.
    pub(crate) fn give_back(&self, room_id: RoomId, seat_id: SeatId) {
        self.local.env.host.seat_releases.release(room_id, seat_id, 0);
    }

    pub(crate) async fn reserve_in_room(&self, seat: &SeatRequest, room_id: &RoomId) -> AdapterResult<Found> {
        let grant = self.reserve(SeatRequest { target: SeatTarget::Room(room_id.clone()), ..seat.clone() }).await?;
        Ok(Found::of(grant, &seat.caller))
    }

    /// Takes a seat with one command of the registry.
    pub(crate) async fn reserve(&self, request: SeatRequest) -> AdapterResult<SeatGrant> {
        let answer = self.local.retry(|| self.local.adapter.reserve_seat(request.clone())).await;
        if let Err(AdapterError::Timeout(_)) = &answer {
            self.free_unconfirmed_seat(move |adapter| {
                let request = request.clone();
                async move { adapter.reserve_seat(request).await }
            });
        }
        answer.inspect_err(|error| self.local.check_registration_after(error))
    }

    /// Cleans up after a seat request that timed out but may have taken a seat. A background task repeats the request
    /// (`ask`) until the registry answers. If the answer grants a seat, the task frees that seat.
    fn free_unconfirmed_seat<F>(&self, ask: impl Fn(Arc<dyn DistributedAdapter>) -> F + Send + 'static)
    where
        F: Future<Output = AdapterResult<SeatGrant>> + Send,
    {
        let seats = self.clone();
        spawn(async move {
            while !seats.local.cancel.is_cancelled() {
                tokio::time::sleep(SEAT_CHECK_INTERVAL).await;
                match ask(Arc::clone(&seats.local.adapter)).await {
                    Err(error) if error.is_temporary() => {}
                    Err(_) => return,
                    Ok(grant) => {
                        return seats.give_back(grant.room.room_id, grant.seat.seat_id);
                    }
                }
            }
        });
    }

    /// Marks a held seat as joined. Returns `None` if the seat is gone or the room's epoch has changed.
    pub(crate) async fn confirm(
        &self,
        room: RoomEpoch,
        seat_id: SeatId,
        token: TokenHash,
    ) -> Result<Option<SeatGrant>, JoinError> {
        match self.confirm_seat(room, seat_id, token).await {
            Ok(grant) => Ok(Some(grant)),
            Err(error) if is_seat_lost(&error) => Ok(None),
            Err(error) => Err(refusal(error)),
        }
    }

    /// Finds the seat that a local room holds for a player, and marks the seat as joined. Ignores seats assigned by
    /// matchmaking, because a player must present the reservation to take one.
    pub(crate) async fn confirm_by_player(
        &self,
        seat: &SeatRequest,
        room_id: &RoomId,
    ) -> Result<Option<SeatGrant>, JoinError> {
        let adapter = &self.local.adapter;
        // Another server has reserved the seat, so a local read could miss it.
        let record = self.local.retry(|| adapter.room(room_id, Consistency::Linearizable)).await.map_err(refusal)?;
        let own = record.filter(|record| record.server_id.as_ref() == Some(&seat.caller.server_id));
        let Some(record) = own.filter(|record| record.seat_count > record.player_count) else { return Ok(None) };
        let held = adapter.held_seats(room_id).await.map_err(refusal)?;
        match held.iter().find(|(player_id, seat_id)| *player_id == seat.player_id && seat_id.team().is_none()) {
            Some((_, seat_id)) => self.confirm(record.room_epoch(), *seat_id, seat.token).await,
            None => Ok(None),
        }
    }

    async fn confirm_seat(&self, room: RoomEpoch, seat_id: SeatId, token: TokenHash) -> AdapterResult<SeatGrant> {
        let confirmation = SeatConfirmation { room, seat_id, token };
        let answer = self.local.retry(|| self.local.adapter.confirm_seat(confirmation.clone())).await;
        if let Err(AdapterError::Timeout(_)) = &answer {
            self.free_unconfirmed_seat(move |adapter| {
                let confirmation = confirmation.clone();
                async move { adapter.confirm_seat(confirmation).await }
            });
        }
        answer
    }

    /// Reserves several seats in the registry. Returns the granted seats and the first error.
    pub(crate) async fn take_seats(&self, requests: &[SeatRequest]) -> (Vec<SeatGrant>, Option<AdapterError>) {
        let mut grants = Vec::new();
        let mut failure = None;
        for requests in requests.chunks(REQUESTS_MAX) {
            for outcome in join_all(requests.iter().map(|request| self.reserve(request.clone()))).await {
                match outcome {
                    Ok(grant) => grants.push(grant),
                    Err(error) => _ = failure.get_or_insert(error),
                }
            }
            if failure.is_some() {
                break;
            }
        }
        (grants, failure)
    }

    /// Frees seats in a room on any server. The seat ids must not have been sent to players. If freeing fails, the
    /// seats expire on their own.
    pub(crate) async fn free_unused_seats(&self, grants: &[SeatGrant]) {
        let Some(owner) = grants.first().and_then(|grant| grant.room.server_id.as_ref()) else { return };
        let Ok(Some(owner)) = self.local.adapter.server(owner).await else { return };
        for grants in grants.chunks(RELEASES_MAX) {
            let release = |grant: &SeatGrant| SeatRelease {
                room_id: grant.room.room_id.clone(),
                seat_id: grant.seat.seat_id,
                away_ms: 0,
            };
            if let Err(error) =
                self.local.adapter.release_seats(&owner.server_epoch(), grants.iter().map(release).collect()).await
            {
                tracing::debug!(%error, "the seats of an incomplete group are left to expire");
            }
        }
    }

    /// Reserves a seat if the room is open. Reads the record first, because a rejected command also costs a commit.
    pub(crate) async fn reserve_if_open(
        &self,
        seat: &SeatRequest,
        room: &RoomHandle,
    ) -> Result<Option<Found>, JoinError> {
        self.local.env.host.seat_releases.flush().await;
        let record = self.local.adapter.room(room.id(), Consistency::Local).await.map_err(refusal)?;
        let record = record.ok_or_else(|| room_not_open(room.id()))?;
        if record.is_locked || !record.has_space() {
            return Ok(None);
        }
        match self.reserve_in_room(seat, &record.room_id).await {
            Err(error) if is_room_closed(&error) => Ok(None),
            found => found.map(Some).map_err(refusal),
        }
    }
}
