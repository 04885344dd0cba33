//! Queues joins for a room that the registry shows as full or locked, but that may soon have a free seat.
//!
//! The registry counts a seat before `on_join` has accepted its player, and for a moment after the player has left.
//! Only the owner knows the true count, so joins queue on the owner until a seat is free or the room is really closed.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    manager::{
        refusal::room_not_open,
        seats::{Found, Seats},
    },
    model::SeatRequest,
    room::{JoinError, RoomHandle},
};

/// Total timeout for a queued join.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// A queued join fails after this long if no player arrives to use the room's reserved seats.
const IDLE_MAX: Duration = Duration::from_secs(1);
/// Time between two reads of the room's record. Only the first join in the queue reads it.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A room's joins that are neither accepted nor refused yet.
#[derive(Debug, Default)]
pub(crate) struct Waitlist {
    /// Number of joins that have a seat and wait for `on_join`.
    pending: Mutex<usize>,
    /// The mutex on which joins wait for a free seat. The value is the last time any join made progress.
    queue: tokio::sync::Mutex<Option<Instant>>,
}

/// Guard that counts a join as pending until the room has accepted or refused it.
pub(crate) struct PendingJoin(Arc<Waitlist>);

impl PendingJoin {
    pub(crate) fn new(waitlist: Arc<Waitlist>) -> Self {
        *waitlist.pending.lock() += 1;
        Self(waitlist)
    }
}

impl Drop for PendingJoin {
    fn drop(&mut self) {
        *self.0.pending.lock() -= 1;
    }
}

impl Waitlist {
    /// Whether a join waits for `on_join`.
    pub(crate) fn has_pending(&self) -> bool {
        *self.pending.lock() > 0
    }

    /// Whether the running room is full or locked; `None` while `on_join` may still refuse a player.
    fn is_closed(&self, room: &RoomHandle) -> Option<bool> {
        // The lock is held so that no join begins between the two checks.
        let pending = self.pending.lock();
        (*pending == 0).then(|| room.is_locked() || room.core().is_full())
    }

    /// Waits for a free seat in a local room after the registry has refused the join.
    pub(crate) async fn wait_for_seat(
        &self,
        seats: &Seats,
        seat: &SeatRequest,
        room: &RoomHandle,
    ) -> Result<Found, JoinError> {
        let began = Instant::now();
        let closed = || room_not_open(room.id());
        let mut progress = timeout_at(began + WAIT_MAX, self.queue.lock()).await.map_err(|_| closed())?;
        while began.elapsed() < WAIT_MAX {
            match self.is_closed(room) {
                Some(true) => break,
                Some(false) if progress.unwrap_or(began).max(began).elapsed() > IDLE_MAX => break,
                Some(false) => {}
                None => *progress = Some(Instant::now()),
            }
            if let Some(found) = seats.reserve_if_open(seat, room).await? {
                *progress = Some(Instant::now());
                return Ok(found);
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(closed())
    }
}
