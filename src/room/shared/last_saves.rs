//! Paces the saves before a stop, and tells whether they make progress.
//!
//! All rooms save at once then. On a slow link most calls would time out while they wait behind the others.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, sleep},
};

/// A Raft node adds snapshots to a frame until it has this size, so there no snapshot counts for more.
const FRAME_KIB: u32 = 256;
/// Size limit of the snapshots in flight. It keeps the node's two frames and the next one full, each at up to twice
/// [`FRAME_KIB`]. With less, a slow disk would need more commits.
const IN_FLIGHT_KIB: u32 = 6 * FRAME_KIB;

#[derive(Debug)]
pub(crate) struct LastSaves {
    in_flight: Semaphore,
    /// The most that one snapshot counts for.
    weight_max_kib: u32,
    stored_at: Mutex<Option<Instant>>,
}

impl LastSaves {
    /// With a remote registry, heartbeats share the snapshots' connection and wait behind every byte.
    pub(crate) fn new(is_remote: bool) -> Self {
        let weight_max_kib = if is_remote { IN_FLIGHT_KIB } else { FRAME_KIB };
        Self { in_flight: Semaphore::new(IN_FLIGHT_KIB as usize), weight_max_kib, stored_at: Mutex::default() }
    }

    /// Waits for a permit to write a snapshot of this size.
    pub(crate) async fn turn(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let kib = u32::try_from(bytes / 1_024).unwrap_or(u32::MAX).clamp(1, self.weight_max_kib);
        self.in_flight.acquire_many(kib).await.ok()
    }

    pub(crate) fn record_progress(&self) {
        *self.stored_at.lock() = Some(Instant::now());
    }

    /// When the latest of these saves was stored.
    pub(crate) fn stored_at(&self) -> Option<Instant> {
        *self.stored_at.lock()
    }

    /// Waits until `limit` has passed without progress.
    pub(crate) async fn stalled_for(&self, limit: Duration) {
        let mut left = limit;
        while !left.is_zero() {
            sleep(left).await;
            left = self.stored_at().map_or(Duration::ZERO, |stored_at| limit.saturating_sub(stored_at.elapsed()));
        }
    }
}
