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
/// How far that limit grows for a remote registry, so that a distant one does not cost a round trip for each room.
const WINDOW_MAX_KIB: u32 = 16 * IN_FLIGHT_KIB;
/// It grows while writes take less than this, and less than an eighth of the lease.
const QUICK_WRITE: Duration = Duration::from_millis(400);

#[derive(Debug)]
pub(crate) struct LastSaves {
    /// Its permits are shares of the window.
    in_flight: Semaphore,
    window_kib: Mutex<u32>,
    /// Held by the first snapshot that waits, so that each takes its share of a recent window.
    first: tokio::sync::Mutex<()>,
    /// Set for a remote registry, where heartbeats share the snapshots' connection and wait behind every byte.
    remote_lease: Option<Duration>,
    stored_at: Mutex<Option<Instant>>,
}

impl LastSaves {
    pub(crate) fn new(remote_lease: Option<Duration>) -> Self {
        Self {
            in_flight: Semaphore::new(IN_FLIGHT_KIB as usize),
            window_kib: Mutex::new(IN_FLIGHT_KIB),
            first: tokio::sync::Mutex::default(),
            remote_lease,
            stored_at: Mutex::default(),
        }
    }

    /// Waits for a permit to write a snapshot of this size.
    pub(crate) async fn turn(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let _first = self.first.lock().await;
        let share = (self.counted_kib(bytes) * IN_FLIGHT_KIB).div_ceil(*self.window_kib.lock());
        self.in_flight.acquire_many(share.min(IN_FLIGHT_KIB)).await.ok()
    }

    /// Widens or narrows the window by how long a write took; `None` if it has failed.
    pub(crate) fn adapt(&self, bytes: usize, took: Option<Duration>) {
        let Some(lease) = self.remote_lease else { return };
        let is_quick = took.is_some_and(|took| took < QUICK_WRITE.min(lease / 8));
        let step = self.counted_kib(bytes) / 3;
        let mut window = self.window_kib.lock();
        let changed = if is_quick { *window + step } else { window.saturating_sub(step) };
        *window = changed.clamp(IN_FLIGHT_KIB, WINDOW_MAX_KIB);
    }

    fn counted_kib(&self, bytes: usize) -> u32 {
        let max = if self.remote_lease.is_some() { WINDOW_MAX_KIB } else { FRAME_KIB };
        u32::try_from(bytes / 1_024).unwrap_or(u32::MAX).clamp(1, max)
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

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    /// Writes 200 snapshots of 1 MB. Returns the time of all, and that of the slowest write.
    async fn write_all(transfer_ms: u64, round_trip_ms: u64) -> (Duration, Duration) {
        let saves = LastSaves::new(Some(Duration::from_secs(2)));
        let link = tokio::sync::Mutex::new(());
        let write = async |_| {
            let _turn = saves.turn(1_000_000).await;
            let sent = Instant::now();
            let busy = link.lock().await;
            sleep(Duration::from_millis(transfer_ms)).await;
            drop(busy);
            sleep(Duration::from_millis(round_trip_ms)).await;
            saves.adapt(1_000_000, Some(sent.elapsed()));
            sent.elapsed()
        };
        let began = Instant::now();
        let slowest = join_all((0..200).map(write)).await.into_iter().max().unwrap();
        (began.elapsed(), slowest)
    }

    #[tokio::test(start_paused = true)]
    async fn window_fills_the_link_but_delays_no_heartbeat_for_long() {
        for (transfer_ms, round_trip_ms) in [(8, 1), (8, 80), (80, 1), (80, 80), (500, 1)] {
            let (all, slowest) = write_all(transfer_ms, round_trip_ms).await;
            assert!(all < Duration::from_millis(200 * transfer_ms + 1_000), "{transfer_ms}, {round_trip_ms}: {all:?}");
            assert!(slowest < Duration::from_millis(600), "{transfer_ms}, {round_trip_ms}: {slowest:?}");
        }
    }
}
