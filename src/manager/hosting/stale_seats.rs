//! Frees stale seats: seats that the registry lists as taken although their players have left. They appear when Redis
//! loses writes in a failover, or restarts from an older dump.
//!
//! A stale seat never expires, so it would keep its room from ending.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::{Hosting, table::RoomTable};
use crate::{
    adapter::AdapterResult,
    model::{RoomRegistration, SeatId},
    room::RoomHandle,
};

/// The result of the last scan for stale seats.
#[derive(Debug, Default)]
pub(super) struct StaleSeats {
    at: Option<Instant>,
    /// The seats that had no player in their room.
    empty: BTreeSet<SeatId>,
}

impl StaleSeats {
    /// Whether the last scan has found seats that the next one may free.
    pub(super) fn has_suspects(&self) -> bool {
        !self.empty.is_empty()
    }

    /// Frees the seats that have no player in two consecutive scans, which are `seat_hold` apart. One scan is not
    /// enough, because a joining player takes a seat shortly before entering the room.
    pub(super) async fn free(&mut self, hosting: &Hosting, records: &[RoomRegistration]) -> AdapterResult<()> {
        if self.at.is_some_and(|at| at.elapsed() < hosting.local.options.seat_hold) {
            return Ok(());
        }
        let before = std::mem::take(self).empty;
        let mut empty = BTreeSet::new();
        for room in records.iter().filter_map(|record| room_with_fewer_players(&hosting.table, record)) {
            let seats = hosting.local.adapter.joined_seats(room.id()).await?;
            for seat_id in seats.into_iter().filter(|seat_id| room.core().player_on_seat(*seat_id).is_none()) {
                if before.contains(&seat_id) {
                    hosting.local.env.host.seat_releases.release(room.id().clone(), seat_id, 0);
                }
                empty.insert(seat_id);
            }
        }
        *self = Self { at: Some(Instant::now()), empty };
        Ok(())
    }
}

/// Returns the running room if it has fewer players than the registry lists. Skips a room that is starting, is
/// migrating, or has pending joins.
fn room_with_fewer_players(table: &RoomTable, record: &RoomRegistration) -> Option<RoomHandle> {
    let room = table.room(&record.room_id)?;
    let has_fewer = room.core().player_count() < record.player_count as usize;
    let is_settled = || room.core().has_started() && !room.core().is_moving();
    (has_fewer && is_settled() && !table.waitlist(room.id())?.has_pending()).then_some(room)
}
