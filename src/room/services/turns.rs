//! Limits how much of the work that can wait a server gives to the registry at once.
//!
//! When thousands of rooms save or end in the same moment, their calls would fill consensus for seconds, and joins,
//! heartbeats and elections with them. So these calls take turns. Periodic snapshots also wait for each other, so that
//! they share commits: a commit costs more than what is in it.

use std::time::Duration;

use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, sleep_until},
};

/// The longest time between the moments at which periodic snapshots are written, and the least part of a room's interval
/// between snapshots that this is.
const MOMENTS_MAX: Duration = Duration::from_millis(200);
const MOMENTS_EACH: u32 = 10;
/// The most KiB of periodic snapshots under way. A save that a game asks for does not wait for a turn.
const SNAPSHOTS_KIB: u32 = 1_024;
/// A smaller snapshot counts as one of this size: each also costs a command.
const SNAPSHOT_KIB_MIN: u32 = 4;
/// The most rooms that are checked for players or taken out of the registry at a time. On a disk that takes 400 ms for a
/// commit, so many still end in each of them.
const ENDINGS_MAX: usize = 128;

/// The turns of one server's rooms.
#[derive(Debug)]
pub(crate) struct Turns {
    began: Instant,
    /// Time between the moments at which periodic snapshots are written.
    pause: Duration,
    snapshots: Semaphore,
    endings: Semaphore,
}

impl Turns {
    /// For rooms that save in this interval.
    pub(crate) fn new(snapshot_interval: Duration) -> Self {
        Self {
            began: Instant::now(),
            pause: (snapshot_interval / MOMENTS_EACH).clamp(Duration::from_millis(1), MOMENTS_MAX),
            snapshots: Semaphore::new(SNAPSHOTS_KIB as usize),
            endings: Semaphore::new(ENDINGS_MAX),
        }
    }

    /// Waits for the turn to write a periodic snapshot of this size.
    pub(crate) async fn snapshot(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        sleep_until(self.next_moment(Instant::now())).await;
        let kib = u32::try_from(bytes / 1_024).unwrap_or(u32::MAX).clamp(SNAPSHOT_KIB_MIN, SNAPSHOTS_KIB);
        // An error means that the semaphore was closed, and nobody closes it.
        self.snapshots.acquire_many(kib).await.ok()
    }

    fn next_moment(&self, now: Instant) -> Instant {
        let since = now.duration_since(self.began).as_nanos() % self.pause.as_nanos();
        now + self.pause - Duration::from_nanos(u64::try_from(since).unwrap_or_default())
    }

    /// Waits for the turn to end a room. Hold it for single calls only, not while a call is repeated.
    pub(crate) async fn ending(&self) -> Option<SemaphorePermit<'_>> {
        self.endings.acquire().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{StreamExt, stream::FuturesUnordered};
    use tokio::time::timeout;

    use super::*;

    /// How many of so many snapshots get their turn at the next moment.
    async fn at_once(turns: &Turns, snapshots: usize, bytes: usize) -> usize {
        let mut waiting: FuturesUnordered<_> = (0..snapshots).map(|_| turns.snapshot(bytes)).collect();
        let mut held = Vec::new();
        while let Ok(Some(turn)) = timeout(MOMENTS_MAX * 2, waiting.next()).await {
            held.push(turn);
        }
        held.len()
    }

    #[tokio::test(start_paused = true)]
    async fn large_snapshots_go_one_after_another_and_small_ones_together() {
        let turns = Turns::new(Duration::from_secs(30));
        assert_eq!(at_once(&turns, 3, 50_000_000).await, 1);
        assert_eq!(at_once(&turns, 1_000, 10).await, 256);
    }

    #[tokio::test(start_paused = true)]
    async fn snapshots_of_different_moments_are_written_together() {
        let turns = Turns::new(Duration::from_secs(30));
        let turn = async |after: u64| {
            tokio::time::sleep(Duration::from_millis(after)).await;
            turns.snapshot(10).await.map(|_turn| turns.began.elapsed())
        };
        let (first, second, third) = tokio::join!(turn(10), turn(190), turn(210));
        assert_eq!((first, third), (second, Some(MOMENTS_MAX * 2)));
    }
}
