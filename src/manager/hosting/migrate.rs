//! Moves rooms to other servers, and claims the rooms that others offer.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::Hosting;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency},
    manager::DistributedRoomManager,
    model::{MigrationStage, RoomClaim, RoomId, RoomRegistration, ServerEpoch, ServerId},
    registry::Rejection,
    room::{
        MigrationError, RoomHandle, RoomMoved,
        actor::{MoveOrder, MoveProgress, RoomCommand},
    },
    util::crash_point::crash_point,
};

/// How long to wait for the outcome after the migration's deadline.
const MARGIN: Duration = Duration::from_secs(2);

impl DistributedRoomManager {
    /// Moves a room of this server to another one, and returns once it runs there.
    ///
    /// The room runs no more hooks, its state is saved, and the target continues from exactly that
    /// state. The players are redirected there with their session tokens. The room is paused
    /// meanwhile, for `migration_timeout` at most. If the target does not take it, it continues here.
    ///
    /// # Errors
    /// [`MigrationError`]. Unless it is `Lost`, the room still runs here.
    pub async fn migrate_room(&self, room: &RoomId, target: &ServerId) -> Result<RoomMoved, MigrationError> {
        let handle = self.room(room).ok_or_else(|| MigrationError::NotHere(room.clone()))?;
        self.parts.hosting.move_room(&handle, target).await
    }
}

impl Hosting {
    pub(crate) async fn move_room(&self, room: &RoomHandle, target: &ServerId) -> Result<RoomMoved, MigrationError> {
        self.order_move(room, target, Arc::default()).await
    }

    pub(super) async fn order_move(
        &self,
        room: &RoomHandle,
        target: &ServerId,
        progress: Arc<MoveProgress>,
    ) -> Result<RoomMoved, MigrationError> {
        let server = self.local.registration().filter(|_| self.local.is_active()).ok_or(MigrationError::NotServing)?;
        let not_here = || MigrationError::NotHere(room.id().clone());
        let too_late = || MigrationError::TimedOut(room.id().clone());
        let deadline = Instant::now() + self.local.options.migration_timeout;
        let players = room.player_count();
        let (reply, answer) = oneshot::channel();
        let order = Box::new(MoveOrder { server, target: target.clone(), deadline, forced_at: None, progress, reply });
        let ordered = timeout_at(deadline, room.command(RoomCommand::MoveOut(order))).await;
        ordered.map_err(|_| too_late())?.map_err(|_| not_here())?;
        let answer = timeout_at(deadline + MARGIN, answer).await.map_err(|_| too_late())?;
        let frozen = answer.map_err(|_| not_here())??;
        metrics::histogram!("roomraft_room_move_seconds").record(frozen);
        // Wait for the local room to end, which happens after its players are redirected.
        timeout_at(deadline + MARGIN, room.wait_until_ended()).await.map_err(|_| too_late())?;
        let room_id = room.id().clone();
        let room_type = room.room_type().clone();
        Ok(RoomMoved { room_id, room_type, to: target.clone(), players, frozen })
    }

    /// Claims the rooms that other servers offer to this one.
    pub(super) async fn take_offers(self: &Arc<Self>, server: &ServerEpoch) -> AdapterResult<()> {
        for record in self.local.adapter.offered_rooms(&server.server_id, Consistency::Local).await? {
            self.take_offer(server, &record).await?;
        }
        Ok(())
    }

    /// Claims one room that is offered to this server, and starts it.
    pub(crate) async fn take_offer(
        self: &Arc<Self>,
        server: &ServerEpoch,
        record: &RoomRegistration,
    ) -> AdapterResult<()> {
        let offer = record.migration.as_ref().filter(|migration| migration.is_offered_to(&server.server_id));
        let Some(offer) = offer else { return Ok(()) };
        if offer.stage == MigrationStage::Returned {
            // The migration target is handing the room back. Only the room's paused task on this server can resume it.
            // If that task has ended, the target parks the room.
            self.notify_room(&record.room_id);
            return Ok(());
        }
        if self.local.types.definition(&record.room_type).is_none() {
            return Ok(());
        }
        let claim = RoomClaim { claimant: server.clone(), room: record.room_epoch() };
        // Claim and load concurrently, since players are waiting. The room is frozen, so its snapshot cannot change.
        let (claimed, snapshot) =
            tokio::join!(self.local.adapter.claim_room(claim), self.local.adapter.load_raw(&record.room_id));
        match claimed {
            Ok(claimed) => {
                crash_point("migration::claimed").await;
                let snapshot =
                    snapshot.ok().flatten().filter(|(read, _)| Some(read.version) == claimed.snapshot_version);
                if !matches!(self.ensure_running_from(server, &claimed, snapshot), Ok(Some(_))) {
                    self.start_or_clear(server, &claimed).await?;
                }
                self.note_arrival(&record.room_id, &offer.from);
                Ok(())
            }
            // The offer has ended meanwhile, or the list was out of date.
            Err(AdapterError::Rejected(
                Rejection::RoomOwned(_) | Rejection::RoomUnknown(_) | Rejection::ServerFull(_),
            )) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Tells a room's task that the room's record may have changed.
    pub(crate) fn notify_room(&self, room_id: &RoomId) {
        if let Some(room) = self.table.room(room_id) {
            room.core().record_changed.notify_waiters();
        }
    }
}
