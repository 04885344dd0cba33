//! Lets a server restore a few rooms at a time, first those that somebody waits for.
//!
//! Thousands of restores at once would keep the server from its sockets and its running rooms for seconds.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::oneshot,
    task::yield_now,
    time::{Instant, timeout, timeout_at},
};

use super::priority_semaphore::PrioritySemaphore;
use crate::util::task::spawn;

/// The state that each thread restores between two looks at its sockets, and about how long that takes.
const TURN_BYTES: u32 = 512 * 1024;
const TURN_TIME: Duration = Duration::from_millis(10);
/// Minimum size charged for a room.
const ROOM_BYTES_MIN: usize = 1024;
/// A restore that takes longer goes on, but no longer keeps others waiting.
const TURN_MAX: Duration = Duration::from_millis(20);
/// How long restored rooms wait for others, so that one commit marks them all as live.
const BATCH_TIME: Duration = Duration::from_millis(50);

/// Returns the size of a state whose restore takes this long.
pub(crate) fn bytes_for(work: Duration) -> usize {
    usize::try_from(work.min(TURN_TIME).as_micros() * u128::from(TURN_BYTES) / TURN_TIME.as_micros()).unwrap_or(0)
}

#[derive(Debug)]
pub(crate) struct RestoreQueue {
    /// A permit stands for a byte of state on each thread.
    bytes: PrioritySemaphore,
    batch_end: Mutex<Option<Instant>>,
}

/// The permission to restore a room. Drop it afterwards.
pub(crate) struct RestorePermit {
    _done: oneshot::Sender<()>,
}

impl Default for RestoreQueue {
    fn default() -> Self {
        Self { bytes: PrioritySemaphore::new(TURN_BYTES as usize, TURN_BYTES as usize), batch_end: Mutex::default() }
    }
}

impl RestoreQueue {
    /// Waits until a state of this size may be restored. The room skips the backlog once `awaited` completes.
    pub(crate) async fn turn(&self, bytes: usize, awaited: impl Future<Output = ()>) -> RestorePermit {
        let threads = Handle::current().metrics().num_workers();
        let share = bytes.clamp(ROOM_BYTES_MIN, TURN_BYTES as usize / 2).div_ceil(threads);
        let share = u32::try_from(share).unwrap_or(TURN_BYTES);
        let permit = self.bytes.acquire(share, awaited).await;
        let (done, dropped) = oneshot::channel();
        // Another task holds the permits, because the game's code may block the room's task.
        spawn(async move {
            let _ = timeout(TURN_MAX, dropped).await;
            yield_now().await;
            drop(permit);
        });
        RestorePermit { _done: done }
    }

    /// Lets a restored room wait for the next ones, if there is a backlog. Returns early once `awaited` completes.
    pub(crate) async fn wait_for_batch(&self, awaited: impl Future<Output = ()>) {
        if self.bytes.has_backlog() {
            let _ = timeout_at(self.join_batch(Instant::now()), awaited).await;
        }
    }

    /// Returns the end of the current batch, or of a new one.
    fn join_batch(&self, now: Instant) -> Instant {
        let mut end = self.batch_end.lock();
        end.take_if(|end| *end <= now);
        *end.get_or_insert(now + BATCH_TIME)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt, future::pending};

    use super::*;

    /// Counts the restores that one thread begins before it looks at its sockets.
    fn restores_in_a_turn(load_time: Duration) -> usize {
        let queue = RestoreQueue::default();
        let turn = || tokio::task::unconstrained(queue.turn(2048 + bytes_for(load_time), pending())).now_or_never();
        std::iter::from_fn(turn).count()
    }

    #[tokio::test]
    async fn time_to_load_a_script_shortens_a_turn() {
        let counts = [0, 100, 1_000, 30_000].map(|micros| restores_in_a_turn(Duration::from_micros(micros)));
        assert_eq!(counts, [256, 71, 9, 2]);
    }
}
