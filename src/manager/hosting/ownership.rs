//! Acts on a room's ownership: claims parked rooms, starts rooms that this server owns, and stops rooms that it lost.

use std::sync::Arc;

use super::Hosting;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, Freshness},
    manager::{
        entry::policy::SENDINGS_MAX,
        refusal::{refusal, room_not_open},
    },
    model::{
        RoomClaim, RoomEpoch, RoomFailure, RoomId, RoomRegistration, RoomState, RoomType, RoomUpdate, ServerEpoch,
        ServerId, ServerRegistration, ServerStatus,
    },
    registry::{Rejection, may_try},
    room::{JoinError, actor::Stop},
    util::log_limit::log_limited,
};

/// Whether this server or another one owns a room, with the room's record.
pub(in crate::manager) enum Owner {
    Here(RoomRegistration),
    Elsewhere(RoomRegistration),
}

impl Hosting {
    /// Finds a room's owner, claiming the room if it is parked or left to an absent member. If this server cannot
    /// claim it, returns a server that can.
    pub(crate) async fn owner(self: &Arc<Self>, server: &ServerEpoch, room_id: &RoomId) -> Result<Owner, JoinError> {
        for _ in 0..SENDINGS_MAX {
            let room = self.local.adapter.room(room_id, Consistency::Linearizable).await.map_err(refusal)?;
            let record = room.ok_or_else(|| room_not_open(room_id))?;
            match record.state {
                RoomState::Orphaned if !self.is_sharing() || record.snapshot_version.is_none() => break,
                RoomState::Orphaned | RoomState::Parked => {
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
        Err(refusal(AdapterError::Rejected(Rejection::RoomOrphaned(room_id.clone()))))
    }

    /// Claims a parked room, or finds a server that can. `None` if another server has claimed it first.
    async fn claim_parked(
        self: &Arc<Self>,
        server: &ServerEpoch,
        record: RoomRegistration,
    ) -> Result<Option<Owner>, JoinError> {
        let is_hopeless = |failure: &&RoomFailure| !may_try(failure, self.local.options.release, server.epoch);
        if let Some(failure) = record.failure.as_ref().filter(is_hopeless) {
            // Refuse locally, so that the players' repeated attempts do not load the registry.
            let failed = Rejection::RoomFailed { room_id: record.room_id.clone(), reason: failure.reason.clone() };
            return Err(refusal(AdapterError::Rejected(failed)));
        }
        // The registry learns of a full memory a moment later.
        let has_memory = self.local.env.host.memory.fits().is_none_or(|fits| self.room_count() < fits);
        if has_memory && self.local.types.definition(&record.room_type).is_some() {
            match self.claim(server, record.room_epoch()).await {
                Ok(claimed) => return Ok(Some(Owner::Here(claimed))),
                Err(AdapterError::Rejected(Rejection::RoomOwned(_))) => return Ok(None),
                Err(AdapterError::Rejected(Rejection::ServerFull(_) | Rejection::ServerDraining(_))) => {}
                Err(error) => return Err(refusal(error)),
            }
        }
        self.local.adapter.fetch_batch().await;
        let servers = self.local.server_list(Freshness::Current).await?;
        let Some(other) = least_loaded_other(&servers, &server.server_id, &record.room_type) else {
            let full = format!("no server has the capacity to restore room {}: try again", record.room_id);
            return Err(JoinError::Unavailable(full));
        };
        let server_id = Some(other.server_id.clone());
        let server_address = other.player_address();
        Ok(Some(Owner::Elsewhere(RoomRegistration { server_id, server_address, ..record })))
    }

    /// Claims a room for this server and starts it from its snapshot.
    pub(crate) async fn claim(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room: RoomEpoch,
    ) -> AdapterResult<RoomRegistration> {
        let claim = RoomClaim { claimant: server.clone(), room };
        let record = self.local.retry(|| self.local.adapter.claim_room(claim.clone())).await?;
        if let Err(error) = self.ensure_running(server, &record) {
            log_limited!(error, room = %record.room_id, %error, "a claimed room cannot be started here");
        }
        Ok(record)
    }

    /// Starts a room if it is assigned to this server. Another server may have made the assignment.
    pub(crate) async fn start_if_placed_here(self: &Arc<Self>, record: &RoomRegistration) -> AdapterResult<()> {
        // Do not start a room before its creator has taken a seat, or the room would wait indefinitely for its first
        // player. The next reconciliation starts the room if needed.
        let is_claimed = record.has_sleep_note() || record.failure.is_some();
        let is_wanted = record.seat_count > 0 || record.room_type.kind().has_fixed_id() || is_claimed;
        match self.local.registration().filter(|server| record.server_id.as_ref() == Some(&server.server_id)) {
            Some(server) if is_wanted && !self.table.has_ended(&record.room_id, record.epoch) => {
                self.start_or_clear(&server, record).await
            }
            _ => Ok(()),
        }
    }

    /// Starts a room that the registry assigns to this server. If the room has already ended here, a Redis failover may
    /// have lost the write that removed or moved the room. In that case, parks or unregisters the room instead.
    pub(crate) async fn start_or_clear(
        self: &Arc<Self>,
        server: &ServerEpoch,
        record: &RoomRegistration,
    ) -> AdapterResult<()> {
        match self.ensure_running(server, record) {
            Ok(Some(_)) => Ok(()),
            Ok(None) => {
                // Read the record again: it may predate the room's end.
                let present = self.local.adapter.room(&record.room_id, Consistency::Linearizable).await?;
                let present = present.filter(|present| present.epoch == record.epoch && present.server_id.is_some());
                let Some(room) = present.map(|present| present.room_epoch()) else { return Ok(()) };
                if self.table.is_kept(&room) {
                    let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
                    match self.local.adapter.update_room(&room, parked).await {
                        // A room without a snapshot cannot be parked, so unregister it below.
                        Err(AdapterError::Rejected(_)) => {}
                        answer => return answer,
                    }
                }
                self.local.adapter.unregister_room(&room, "the room has ended").await
            }
            Err(error) => {
                log_limited!(warn, room = %record.room_id, %error, "a room of this server cannot be started");
                Ok(())
            }
        }
    }

    /// Stops a room that this server no longer owns.
    pub(crate) async fn check_ownership(
        &self,
        server: &ServerEpoch,
        room: &RoomEpoch,
        consistency: Consistency,
    ) -> AdapterResult<()> {
        let read = self.local.adapter.room(&room.room_id, consistency);
        let Some(present) = self.local.adapter.unless_stalled(&room.room_id, read).await.transpose()? else {
            self.compare_soon();
            return Ok(());
        };
        let own = present.is_some_and(|present| {
            present.server_id.as_ref() == Some(&server.server_id) && present.epoch == room.epoch
        });
        // A room that is moving to another server checks its record itself.
        let running = self.table.room(&room.room_id).filter(|running| !running.core().is_moving());
        if !own && let Some(running) = running.filter(|running| running.epoch() == room.epoch) {
            // A room that ends removes its own record. Only the end of this registration can have given it to another.
            if running.core().is_disposed()
                && self
                    .local
                    .adapter
                    .server(&server.server_id)
                    .await?
                    .is_some_and(|found| found.is_registered_as(server))
            {
                return Ok(());
            }
            running.stop(Stop::Abandon("the room is no longer on this server".to_owned()));
        }
        Ok(())
    }
}

/// Returns the least loaded other server among those that can take a room of this type.
fn least_loaded_other<'s>(
    servers: &'s [ServerRegistration],
    own: &ServerId,
    room_type: &RoomType,
) -> Option<&'s ServerRegistration> {
    let able = servers.iter().filter(|server| {
        server.server_id != *own
            && server.status == ServerStatus::Online
            && server.room_count < server.capacity
            && server.room_types.contains_key(room_type)
    });
    able.min_by_key(|server| server.load_rank())
}
