//! Takes over rooms that have no owner, before new rooms take the free places.
//!
//! A full server for which such rooms wait *reserves* its places: it sets an attribute in its record, and no server places
//! a new room there until it has removed it. Each server decides for itself, so a room that it cannot or may not restore
//! reserves nothing.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use super::Hosting;
use crate::{
    adapter::AdapterResult,
    model::{OrphanClaim, RoomType, ServerEpoch, ServerRegistration, ServerUpdate},
    room::manager::local_server::Phase,
    util::task::spawn,
};

/// The attribute of a server that reserves its places.
const RESERVED: &str = "$reserved";
/// The most rooms that a server wakes for their timers at once, and the pause before the next ones.
const WOKEN_MAX: u32 = 128;
const WAKING_PAUSE: Duration = Duration::from_millis(100);

/// Whether a server keeps its free places for rooms that have no owner.
pub(crate) fn is_reserved(server: &ServerRegistration) -> bool {
    server.metadata.value(RESERVED).is_some()
}

impl Hosting {
    /// Claims the rooms that there is a place for, and reserves the next free places for the rest.
    pub(crate) async fn take_orphans(self: &Arc<Self>, server: &ServerEpoch) -> AdapterResult<()> {
        let room_types: Vec<RoomType> = self.local.types.specs().into_keys().collect();
        let takes_rooms =
            self.local.options.enable_failover && self.local.options.capacity > 0 && !room_types.is_empty();
        if !takes_rooms || self.local.phase() != Phase::Running {
            return Ok(());
        }
        // Many players depend on a single room, such as a queue.
        let singles = self.claim_singles(server, &room_types).await;
        let others = self.claim_all(server, &room_types).await;
        let due = self.wake_due_rooms(server, &room_types).await;
        singles.and(others).and(due).and(self.update_reservation(server, &room_types).await)
    }

    /// Whether this server's record may say that its places are reserved.
    pub(crate) fn is_reserving(&self) -> bool {
        self.reserving.load(Ordering::Acquire)
    }

    /// Whether a reserved place is free.
    pub(crate) fn has_reserved_place(&self) -> bool {
        self.is_reserving() && self.free_places() > 0
    }

    fn free_places(&self) -> u32 {
        self.local.options.capacity.saturating_sub(u32::try_from(self.table.len()).unwrap_or(u32::MAX))
    }

    fn claim_of(&self, server: &ServerEpoch, room_types: &[RoomType]) -> OrphanClaim {
        OrphanClaim { claimant: server.clone(), room_types: room_types.to_vec(), limit: self.free_places() }
    }

    async fn claim_singles(self: &Arc<Self>, server: &ServerEpoch, room_types: &[RoomType]) -> AdapterResult<()> {
        let singles: Vec<RoomType> = room_types.iter().filter(|room_type| room_type.is_single()).cloned().collect();
        let claim = self.claim_of(server, &singles);
        if singles.is_empty() || claim.limit == 0 || !self.local.adapter.has_orphans_for(&claim).await? {
            return Ok(());
        }
        self.claim_all(server, &singles).await
    }

    async fn claim_all(self: &Arc<Self>, server: &ServerEpoch, room_types: &[RoomType]) -> AdapterResult<()> {
        let mut rooms = 0;
        let taken = self.claim_in_parts(server, room_types, &mut rooms).await;
        if rooms > 0 {
            tracing::info!(rooms, "took over rooms that had no server any more");
        }
        taken
    }

    /// Claims rooms until there is none left for this server: one claim takes a limited number.
    async fn claim_in_parts(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room_types: &[RoomType],
        rooms: &mut usize,
    ) -> AdapterResult<()> {
        while self.free_places() > 0 {
            let claimed = self.local.adapter.claim_orphans(self.claim_of(server, room_types)).await?;
            if claimed.is_empty() {
                break;
            }
            *rooms += claimed.len();
            for record in claimed {
                self.start_or_clear(server, &record).await?;
            }
        }
        Ok(())
    }

    /// Wakes some of the sleeping rooms with a timer that is due. Half of the free places stay free for players.
    async fn wake_due_rooms(self: &Arc<Self>, server: &ServerEpoch, room_types: &[RoomType]) -> AdapterResult<()> {
        let limit = self.free_places().div_ceil(2).min(WOKEN_MAX);
        let woken =
            self.local.adapter.claim_due_rooms(&OrphanClaim { limit, ..self.claim_of(server, room_types) }).await?;
        if !woken.is_empty() {
            let hosting = Arc::clone(self);
            spawn(async move {
                tokio::time::sleep(WAKING_PAUSE).await;
                hosting.claim_now.notify_one();
            });
        }
        for record in woken {
            self.start_or_clear(server, &record).await?;
        }
        Ok(())
    }

    async fn update_reservation(&self, server: &ServerEpoch, room_types: &[RoomType]) -> AdapterResult<()> {
        let claim = self.claim_of(server, room_types);
        // With places to spare, the rooms that still wait are the shares of other servers.
        if claim.limit > 0 && !self.is_reserving() {
            return Ok(());
        }
        if self.local.adapter.has_orphans_for(&claim).await? {
            if !self.reserving.swap(true, Ordering::AcqRel) {
                tracing::warn!(
                    "this server is full, and takes no new rooms while others wait for a server: add capacity"
                );
            }
            self.write_reservation(server, true).await?;
        } else if self.is_reserving() {
            self.write_reservation(server, false).await?;
            self.reserving.store(false, Ordering::Release);
            tracing::info!("no room waits for this server any more");
        }
        Ok(())
    }

    /// Reads the record first: a new registration or a lost reply may have changed it.
    async fn write_reservation(&self, server: &ServerEpoch, reserves: bool) -> AdapterResult<()> {
        let record = self.local.adapter.server(&server.server_id).await?;
        let Some(record) = record.filter(|record| is_reserved(record) != reserves) else { return Ok(()) };
        let metadata = record.metadata.with(RESERVED, reserves.then(|| true.into()));
        self.local
            .adapter
            .update_server(server, ServerUpdate { metadata: Some(metadata), ..ServerUpdate::default() })
            .await
    }
}
