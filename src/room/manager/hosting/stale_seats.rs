//! Frees the seats of players who have left, after Redis has forgotten that: by a failover, or a restart from an older dump.
//!
//! Such a seat has no deadline. It would stay taken, and keep its room from ending.

use std::collections::BTreeSet;

use tokio::time::Instant;

use crate::{
    adapter::AdapterResult,
    model::{RoomRegistration, SeatId, SeatRelease},
    room::{RoomHandle, manager::Inner},
};

/// The last search for such seats.
#[derive(Debug, Default)]
pub(in crate::room::manager) struct SeatSearch {
    at: Option<Instant>,
    /// The seats that had no player in their room.
    empty: BTreeSet<SeatId>,
}

impl Inner {
    /// Frees the seats that have no player in two searches. These are `seat_hold` apart, since a player takes its seat a moment
    /// before it enters the room.
    pub(super) async fn free_stale_seats(&self, records: &[RoomRegistration]) -> AdapterResult<()> {
        let Some(remote) = self.adapter.remote_registry() else { return Ok(()) };
        if self.seat_search.lock().at.is_some_and(|at| at.elapsed() < self.options.seat_hold) {
            return Ok(());
        }
        let before = std::mem::take(&mut *self.seat_search.lock()).empty;
        let mut empty = BTreeSet::new();
        for room in records.iter().filter_map(|record| self.room_with_fewer_players(record)) {
            let seats = remote.joined_seats(room.id()).await?;
            for seat_id in seats.into_iter().filter(|seat_id| room.core().player_on_seat(*seat_id).is_none()) {
                if before.contains(&seat_id) {
                    self.services.releases.release(SeatRelease { room_id: room.id().clone(), seat_id, away_ms: 0 });
                }
                empty.insert(seat_id);
            }
        }
        *self.seat_search.lock() = SeatSearch { at: Some(Instant::now()), empty };
        Ok(())
    }

    /// The running room of a record that counts more players than it has, unless some are about to enter it.
    fn room_with_fewer_players(&self, record: &RoomRegistration) -> Option<RoomHandle> {
        let room = self.table.room(&record.room_id)?;
        let has_fewer = room.core().player_count() < record.player_count as usize;
        let is_settled = || room.core().begun.is_cancelled() && !room.core().is_moving();
        (has_fewer && is_settled() && !self.table.waitlist(room.id())?.has_pending()).then_some(room)
    }
}
