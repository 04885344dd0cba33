//! Takes over rooms that have no owner.

use std::sync::Arc;

use super::{Inner, Phase};
use crate::{
    adapter::AdapterResult,
    model::{OrphanClaim, RoomType, ServerEpoch},
};

impl Inner {
    /// Claims rooms until there is none left for this server: one claim takes a limited number.
    pub(super) async fn take_orphans(self: &Arc<Self>, server: &ServerEpoch) -> AdapterResult<()> {
        if !self.options.enable_failover || *self.phase.borrow() != Phase::Running {
            return Ok(());
        }
        let mut rooms = 0;
        let taken = self.claim_all_orphans(server, &mut rooms).await;
        if rooms > 0 {
            tracing::info!(rooms, "took over rooms that had no server any more");
        }
        taken
    }

    async fn claim_all_orphans(self: &Arc<Self>, server: &ServerEpoch, rooms: &mut usize) -> AdapterResult<()> {
        loop {
            let capacity = usize::try_from(self.options.capacity).unwrap_or(usize::MAX);
            let limit = u32::try_from(capacity.saturating_sub(self.table.len())).unwrap_or(u32::MAX);
            let room_types: Vec<RoomType> = self.room_types().into_keys().collect();
            if limit == 0 || room_types.is_empty() {
                return Ok(());
            }
            let claimed =
                self.adapter.claim_orphans(OrphanClaim { claimant: server.clone(), room_types, limit }).await?;
            if claimed.is_empty() {
                return Ok(());
            }
            *rooms += claimed.len();
            for record in claimed {
                self.start_or_clear(server, &record).await?;
            }
        }
    }
}
