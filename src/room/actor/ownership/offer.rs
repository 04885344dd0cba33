//! Offers a saved room to another server, and finds out where it goes on.

use std::time::Duration;

use tokio::{
    sync::futures::Notified,
    time::{Instant, timeout},
};

use super::lease::StopRequests;
use crate::{
    adapter::{AdapterError, Consistency},
    bounds::HOLD_MS_MAX,
    clock::millis,
    host::migration::{FrozenRoom, NextStep, RoomToMove, spread},
    model::{MigrationStage, RoomClaim, RoomEpoch, RoomOffer, RoomRegistration},
    registry::Rejection,
    room::{
        Environment, MigrationError, RoomCore,
        actor::{MoveOrder, Stop, wait_for_abandon},
        error::is_loss,
    },
    util::crash_point::crash_point,
};

/// Poll interval for the room's registry record. A registry event triggers an immediate read.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Offer<'a> {
    pub(super) env: &'a Environment,
    pub(super) core: &'a RoomCore,
    pub(super) order: &'a MoveOrder,
    pub(super) offered: RoomEpoch,
    /// The version of the room's snapshot.
    pub(super) version: u64,
}

pub(super) enum Outcome {
    Moved(RoomRegistration),
    /// This server has claimed the room again.
    Kept {
        record: RoomRegistration,
        was_elsewhere: bool,
        reason: String,
    },
    Abandoned(Stop),
}

impl Offer<'_> {
    pub(super) async fn run(self, stop: &mut StopRequests) -> Result<Outcome, MigrationError> {
        self.make().await?;
        crash_point("migration::offered").await;
        self.await_outcome(stop).await
    }

    /// Offers the room to the target server. Unless the registry explicitly refuses, the offer may have succeeded, and
    /// the caller must check the room's record.
    async fn make(&self) -> Result<(), MigrationError> {
        let Self { order, version, .. } = *self;
        let patience = order.deadline.saturating_duration_since(Instant::now());
        let ttl_ms = millis(patience).clamp(1, HOLD_MS_MAX);
        let offer = RoomOffer { room: self.offered.clone(), target: order.target.clone(), version, ttl_ms };
        let mut in_doubt = false;
        while Instant::now() < order.deadline {
            match self.env.host.adapter.offer_room(offer.clone()).await {
                Err(error @ AdapterError::Rejected(_)) if !in_doubt => return Err(MigrationError::Refused(error)),
                Err(AdapterError::Timeout(_)) => in_doubt = true,
                Err(error) if error.is_temporary() => tokio::time::sleep(POLL_INTERVAL).await,
                Ok(()) | Err(_) => return Ok(()),
            }
        }
        Ok(())
    }

    /// Waits until the room's registry record shows the outcome of the migration.
    async fn await_outcome(&self, stop: &mut StopRequests) -> Result<Outcome, MigrationError> {
        let Self { order, core, ref offered, version, .. } = *self;
        let mut reason = "it did not answer in time".to_owned();
        loop {
            let record_changed = core.record_changed.notified();
            let late = order.deadline <= Instant::now();
            let frozen_room = FrozenRoom { own: &order.server.server_id, offered, version, late };
            let read = self.env.host.adapter.room(&core.room_id, Consistency::Linearizable).await;
            if let Ok(Some(record)) = &read {
                order.observe(offered, record);
            }
            match read {
                Ok(record) => match (frozen_room.next_step(record.as_ref()), record) {
                    (NextStep::Wait, _) => {}
                    (NextStep::Moved, Some(owner)) => return Ok(Outcome::Moved(owner)),
                    (NextStep::Reclaim(room), _) => {
                        if room.epoch != offered.epoch {
                            "it could not run the room".clone_into(&mut reason);
                        } else if !late {
                            "it is draining, or has stopped".clone_into(&mut reason);
                        }
                        if let Some(kept) = self.reclaim(&room, late).await? {
                            return Ok(Outcome::Kept { record: kept, was_elsewhere: &room != offered, reason });
                        }
                    }
                    (NextStep::Gone(reason), _) => return Err(MigrationError::Lost(reason)),
                    (NextStep::Moved, None) => return Err(MigrationError::Lost("the room was disposed of".to_owned())),
                },
                Err(error) if is_loss(&error) => return Err(MigrationError::Lost(error.to_string())),
                Err(error) => tracing::debug!(room = %core.room_id, %error, "not known yet where the room continues"),
            }
            tokio::select! {
                moved = timeout(POLL_INTERVAL, moved_by_events(self.env, core, &frozen_room, record_changed)) => {
                    if let Ok(Some(owner)) = moved {
                        return Ok(Outcome::Moved(owner));
                    }
                }
                stop = wait_for_abandon(stop) => return Ok(Outcome::Abandoned(stop)),
            }
        }
    }

    /// Claims the offered room back for this server. Returns `None` if the caller must read the room's record again.
    async fn reclaim(&self, room: &RoomEpoch, late: bool) -> Result<Option<RoomRegistration>, MigrationError> {
        let claim = RoomClaim { claimant: self.order.server.clone(), room: room.clone() };
        match self.env.host.adapter.claim_room(claim).await {
            Ok(kept) if kept.snapshot_version == Some(self.version) => Ok(Some(kept)),
            // This server owns the room, but must restore it from the other server's newer snapshot.
            Ok(_) => Err(MigrationError::Lost("another server has saved a newer state of the room".to_owned())),
            Err(error) if error.is_temporary() => Ok(None),
            Err(AdapterError::Rejected(Rejection::RoomOwned(_))) => Ok(None),
            Err(AdapterError::Rejected(Rejection::ServerDraining(_) | Rejection::ServerFull(_)))
                if !late && may_be_claimed(self.env, self.core).await =>
            {
                Ok(None)
            }
            Err(error) => Err(MigrationError::Lost(error.to_string())),
        }
    }
}

impl MoveOrder {
    /// Records whether the target has left the offer unclaimed so far, or is restoring the room.
    fn observe(&self, offered: &RoomEpoch, record: &RoomRegistration) {
        let mut unclaimed = self.progress.unclaimed.lock();
        if record.epoch != offered.epoch {
            *unclaimed = None;
            if record.migration.as_ref().is_some_and(|migration| migration.stage == MigrationStage::Claimed) {
                self.progress.restoring.cancel();
            }
        } else if record.migration.is_some() && Instant::now() < self.deadline {
            let now = Instant::now();
            unclaimed.get_or_insert(now..now).end = now;
        }
    }
}

/// Whether another server may still claim a room that the target has parked. None does when a whole cluster stops.
async fn may_be_claimed(env: &Environment, core: &RoomCore) -> bool {
    let Ok(servers) = env.host.adapter.servers(Consistency::Local).await else { return true };
    let room = RoomToMove::new(core.saved_type.clone());
    spread(&[room], &servers, &env.host.server_id).iter().any(Option::is_some)
}

/// Detects a completed migration without querying the leader, by reading the local record after each registry event.
/// Returns the record once the room is live elsewhere. Returns `None` on any other outcome, which the caller must
/// confirm with a linearizable read.
async fn moved_by_events<'a>(
    env: &Environment,
    core: &'a RoomCore,
    frozen_room: &FrozenRoom<'_>,
    mut record_changed: Notified<'a>,
) -> Option<RoomRegistration> {
    loop {
        record_changed.await;
        record_changed = core.record_changed.notified();
        let record = env.host.adapter.room(&core.room_id, Consistency::Local).await.ok()??;
        match frozen_room.next_step(Some(&record)) {
            NextStep::Wait => {}
            NextStep::Moved if record.epoch > frozen_room.offered.epoch => return Some(record),
            _ => return None,
        }
    }
}
