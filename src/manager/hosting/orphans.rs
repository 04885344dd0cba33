//! Takes over ownerless rooms, before new rooms use up the free capacity.
//!
//! A full server *reserves* its capacity while such rooms wait for it. It sets an attribute in its record, and no new
//! room is placed there until the attribute is removed. Each server decides for itself, and ignores rooms that it
//! cannot or may not restore.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use super::Hosting;
use crate::{
    adapter::AdapterResult,
    manager::local_server::Phase,
    model::{OrphanClaim, RoomType, ServerEpoch, ServerRegistration, ServerUpdate, encoding::server_keys::RESERVED},
    util::task::spawn,
};

/// Batch size for waking rooms whose timer is due. Batches are [`WAKING_PAUSE`] apart.
const WOKEN_MAX: u32 = 128;
const WAKING_PAUSE: Duration = Duration::from_millis(100);

/// Whether a server reserves its free capacity for ownerless rooms.
pub(crate) fn is_reserved(server: &ServerRegistration) -> bool {
    server.metadata.value(RESERVED).is_some()
}

impl Hosting {
    /// Claims ownerless rooms up to this server's capacity, and reserves future capacity for the rest.
    pub(crate) async fn take_orphans(self: &Arc<Self>, server: &ServerEpoch) -> AdapterResult<()> {
        let room_types: Vec<RoomType> = self.local.types.specs().into_keys().collect();
        let takes_rooms =
            self.local.options.enable_failover && self.local.options.capacity > 0 && !room_types.is_empty();
        if !takes_rooms || self.local.phase() != Phase::Running {
            return Ok(());
        }
        // Claim single rooms (such as queues) first, because many players depend on each of them.
        let singles = self.claim_singles(server, &room_types).await;
        let others = async { self.claim_all(server, &room_types, self.rooms_max(&room_types).await?).await }.await;
        let due = self.wake_due_rooms(server, &room_types).await;
        singles.and(others).and(due).and(self.update_reservation(server, &room_types).await)
    }

    /// Whether this server's record may have the [`RESERVED`] attribute.
    pub(crate) fn is_reserving(&self) -> bool {
        self.reserving.load(Ordering::Acquire)
    }

    /// Whether this server has free capacity that is reserved for ownerless rooms.
    pub(crate) fn has_reserved_place(&self) -> bool {
        self.is_reserving() && self.free_places() > 0
    }

    fn free_places(&self) -> u32 {
        self.local.capacity().saturating_sub(self.room_count())
    }

    fn claim_of(&self, server: &ServerEpoch, room_types: &[RoomType]) -> OrphanClaim {
        OrphanClaim { claimant: server.clone(), room_types: room_types.to_vec(), limit: self.free_places() }
    }

    async fn claim_singles(self: &Arc<Self>, server: &ServerEpoch, room_types: &[RoomType]) -> AdapterResult<()> {
        let singles: Vec<RoomType> =
            room_types.iter().filter(|room_type| room_type.kind().has_fixed_id()).cloned().collect();
        let claim = self.claim_of(server, &singles);
        if singles.is_empty() || claim.limit == 0 || !self.local.adapter.has_orphans_for(&claim).await? {
            return Ok(());
        }
        self.claim_all(server, &singles, usize::MAX).await
    }

    async fn claim_all(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room_types: &[RoomType],
        rooms_max: usize,
    ) -> AdapterResult<()> {
        let mut rooms = 0;
        let taken = self.claim_in_parts(server, room_types, rooms_max, &mut rooms).await;
        if rooms > 0 {
            tracing::info!(rooms, "took over rooms that had no server any more");
        }
        taken
    }

    /// Claims rooms in batches until none is left for this server, or it has `rooms_max`.
    async fn claim_in_parts(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room_types: &[RoomType],
        rooms_max: usize,
        rooms: &mut usize,
    ) -> AdapterResult<()> {
        let wanted = || u32::try_from(rooms_max.saturating_sub(self.table.len())).unwrap_or(u32::MAX);
        while let limit @ 1.. = self.free_places().min(wanted()) {
            let claim = OrphanClaim { limit, ..self.claim_of(server, room_types) };
            let claimed = self.local.adapter.claim_orphans(claim).await?;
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

    /// Wakes one batch of rooms whose timer is due. Leaves half of the free capacity for players.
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
        // Start reserving capacity for ownerless rooms only if this server is full. A server with free capacity has
        // already claimed its fair share, so other servers will claim the remaining rooms.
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

    /// Sets or clears the [`RESERVED`] attribute.
    async fn write_reservation(&self, server: &ServerEpoch, reserves: bool) -> AdapterResult<()> {
        let change = |record: &ServerRegistration| {
            let metadata = Some(record.metadata.with(RESERVED, reserves.then(|| true.into())));
            (is_reserved(record) != reserves).then(|| ServerUpdate { metadata, ..ServerUpdate::default() })
        };
        self.change_record(server, &change).await
    }
}
