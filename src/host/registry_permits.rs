//! Throttles a server's low-priority registry calls.
//!
//! Thousands of rooms that save or end at once would saturate consensus for seconds, and delay joins, heartbeats and
//! elections. These calls therefore need a permit. Periodic snapshots are also aligned in time to share commits,
//! because a commit's fixed cost dominates.

use std::time::Duration;

use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, sleep_until},
};

use crate::util::phase::next_in_phase;

/// Maximum time between the slots in which periodic snapshots are written. If the snapshot interval is short, the slots
/// are closer together, so that one interval still contains `MOMENTS_EACH` slots.
const MOMENTS_MAX: Duration = Duration::from_millis(200);
const MOMENTS_EACH: u32 = 10;
/// Size limit of the periodic snapshots in flight, in KiB. Saves requested by the game are not throttled.
const SNAPSHOTS_KIB: u32 = 1_024;
/// Minimum size charged for a snapshot, to cover the fixed cost of its command.
const SNAPSHOT_KIB_MIN: u32 = 4;
/// Maximum number of concurrent registry calls that check whether a room is empty or remove it. The calls can share one
/// commit, so rooms end quickly even if a commit takes 400 ms.
const ENDINGS_MAX: usize = 128;
/// Maximum number of restored rooms that confirm seats at once. In a large failover, most players return first.
const RESTORED_MAX: usize = 8;

/// The permits that throttle periodic snapshots and room removals on one server.
#[derive(Debug)]
pub(crate) struct RegistryPermits {
    began: Instant,
    /// Interval between the write slots for periodic snapshots.
    pause: Duration,
    snapshots: Semaphore,
    endings: Semaphore,
    restored: Semaphore,
}

impl RegistryPermits {
    pub(crate) fn new(snapshot_interval: Duration) -> Self {
        Self {
            began: Instant::now(),
            pause: (snapshot_interval / MOMENTS_EACH).clamp(Duration::from_millis(1), MOMENTS_MAX),
            snapshots: Semaphore::new(SNAPSHOTS_KIB as usize),
            endings: Semaphore::new(ENDINGS_MAX),
            restored: Semaphore::new(RESTORED_MAX),
        }
    }

    /// Waits for a permit to write a periodic snapshot of this size.
    pub(crate) async fn snapshot(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        sleep_until(next_in_phase(self.began, self.pause, Duration::ZERO, Instant::now())).await;
        let kib = u32::try_from(bytes / 1_024).unwrap_or(u32::MAX).clamp(SNAPSHOT_KIB_MIN, SNAPSHOTS_KIB);
        // Cannot fail: the semaphore is never closed.
        self.snapshots.acquire_many(kib).await.ok()
    }

    /// Waits for a permit to end a room. Do not hold the permit across retries.
    pub(crate) async fn ending(&self) -> Option<SemaphorePermit<'_>> {
        self.endings.acquire().await.ok()
    }

    /// Waits for a permit to confirm the seats of a restored room.
    pub(crate) async fn restored_seats(&self) -> Option<SemaphorePermit<'_>> {
        self.restored.acquire().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{StreamExt, stream::FuturesUnordered};
    use tokio::time::timeout;

    use super::*;

    /// Requests permits for `snapshots` snapshots, and returns how many are granted in the next time slot.
    async fn at_once(permits: &RegistryPermits, snapshots: usize, bytes: usize) -> usize {
        let mut waiting: FuturesUnordered<_> = (0..snapshots).map(|_| permits.snapshot(bytes)).collect();
        let mut held = Vec::new();
        while let Ok(Some(permit)) = timeout(MOMENTS_MAX * 2, waiting.next()).await {
            held.push(permit);
        }
        held.len()
    }

    #[tokio::test(start_paused = true)]
    async fn snapshot_concurrency_is_limited_by_size() {
        let permits = RegistryPermits::new(Duration::from_secs(30));
        assert_eq!(at_once(&permits, 3, 50_000_000).await, 1);
        assert_eq!(at_once(&permits, 1_000, 10).await, 256);
    }

    #[tokio::test(start_paused = true)]
    async fn snapshots_in_the_same_time_slot_are_written_together() {
        let permits = RegistryPermits::new(Duration::from_secs(30));
        let permit = async |after: u64| {
            tokio::time::sleep(Duration::from_millis(after)).await;
            permits.snapshot(10).await.map(|_permit| permits.began.elapsed())
        };
        let (first, second, third) = tokio::join!(permit(10), permit(190), permit(210));
        assert_eq!((first, third), (second, Some(MOMENTS_MAX * 2)));
    }
}
