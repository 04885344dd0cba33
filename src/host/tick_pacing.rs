//! Keeps the run queue short on a server that its rooms overload.
//!
//! There, each task that is woken would wait for a tick of most rooms. A relayed answer passes through four tasks, so the
//! players of a moved room would wait longer than before the move. Late ticks therefore wait outside the run queue.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use tokio::{runtime::Handle, sync::Semaphore, task::yield_now, time::timeout};

/// Other work is more efficient in the batches that a long queue gives it, so ticks are paced only while there is little.
const ROOMS_SHARE_MIN: f64 = 0.7;
const TICKS_FOR_EACH_THREAD: usize = 4;
/// The ticks in the run queue may be those of a thread that a hook blocks.
const WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct TickPacing {
    is_on: AtomicBool,
    /// Fair, so rooms tick in the same order as without it.
    in_run_queue: Semaphore,
}

impl Default for TickPacing {
    fn default() -> Self {
        let threads = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        Self { is_on: AtomicBool::new(false), in_run_queue: Semaphore::new(TICKS_FOR_EACH_THREAD * threads) }
    }
}

impl TickPacing {
    /// `rooms_share` is the part of the server's time that its rooms take.
    pub(crate) fn update(&self, is_overloaded: bool, rooms_share: f64) {
        self.is_on.store(is_overloaded && rooms_share >= ROOMS_SHARE_MIN, Relaxed);
    }

    /// Lets other tasks run before a late tick, such as those that read the players' sockets.
    pub(crate) async fn wait_for_turn(&self) {
        let _place = if self.is_on.load(Relaxed) {
            Box::pin(timeout(WAIT_MAX, self.in_run_queue.acquire())).await.ok()
        } else {
            None
        };
        yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, atomic::AtomicU32};

    use super::*;

    /// Returns how many ticks of 100 late rooms run while another task yields four times.
    async fn ticks_during_four_steps(rooms_share: f64) -> u32 {
        let pacing = Arc::new(TickPacing::default());
        pacing.update(true, rooms_share);
        let ticks = Arc::new(AtomicU32::new(0));
        for (pacing, ticks) in vec![(pacing, Arc::clone(&ticks)); 100] {
            tokio::spawn(async move {
                loop {
                    pacing.wait_for_turn().await;
                    ticks.fetch_add(1, Relaxed);
                }
            });
        }
        let other = tokio::spawn(async move {
            for _ in 0..4 {
                yield_now().await;
            }
            ticks.load(Relaxed)
        });
        other.await.unwrap()
    }

    #[tokio::test]
    async fn other_tasks_wait_for_few_late_ticks() {
        let ticks = ticks_during_four_steps(0.9).await;
        assert!((1..=20).contains(&ticks), "{ticks}");
    }

    #[tokio::test(start_paused = true)]
    async fn tick_runs_although_those_before_it_are_stuck() {
        let pacing = TickPacing::default();
        pacing.update(true, 1.0);
        pacing.in_run_queue.forget_permits(usize::MAX);
        assert!(timeout(2 * WAIT_MAX, pacing.wait_for_turn()).await.is_ok());
    }

    #[tokio::test]
    async fn server_that_is_busy_with_other_work_paces_nothing() {
        assert!(ticks_during_four_steps(0.5).await > 200);
    }
}
