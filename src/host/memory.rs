//! Keeps a server's rooms within its memory: says how many fit, and lets no takeover exceed the limit.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use super::memory_estimate::{MemoryEstimate, MemoryUse};
use crate::platform::resources::own_memory;

/// How long a restore waits for those before it, to see what memory they leave.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// The same on a server without a running room. It is short, since the first restore may be slow for other reasons.
/// After each such time, twice as many may run: all at once would exceed the limit before anything is known.
const FIRST_WAIT_MAX: Duration = Duration::from_millis(100);
const WAIT_STEP: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
pub(crate) struct Memory {
    state: Mutex<State>,
    /// Held by the first of the restores that wait.
    line: tokio::sync::Mutex<()>,
    pub(crate) room_started: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// `None` if it is unknown or ignored.
    limit: Option<u64>,
    estimate: MemoryEstimate,
    fits: Option<u32>,
    /// How many rooms have each [`Stage`].
    rooms: [u32; 3],
}

/// A room is `Present` for its whole life, and may have one of the others too.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Stage {
    Present,
    Restoring,
    /// It has its state.
    Running,
}

/// Counts a room until it is dropped.
pub(crate) struct Counted(Arc<Memory>, Stage);

impl Memory {
    /// Sets the limit, and estimates anew.
    pub(crate) fn update(&self, limit: Option<u64>, used: Option<u64>) {
        let mut state = self.state.lock();
        state.limit = limit;
        state.observe(used);
    }

    /// How many rooms fit; `None` while the memory is far from full.
    pub(crate) fn fits(&self) -> Option<u32> {
        self.state.lock().fits
    }

    pub(crate) fn count(self: &Arc<Self>, stage: Stage) -> Counted {
        self.state.lock().rooms[stage as usize] += 1;
        if matches!(stage, Stage::Running) {
            self.room_started.notify_one();
        }
        Counted(Arc::clone(self), stage)
    }

    /// Waits until a room may be restored. Returns `None` if the memory is full: a server that was empty had no
    /// estimate, and may have claimed more rooms than fit.
    pub(crate) async fn admit_restore(self: &Arc<Self>) -> Option<Counted> {
        if let Some(verdict) = self.try_admit(Duration::ZERO) {
            return verdict;
        }
        let arrived = Instant::now();
        let _first = self.line.lock().await;
        let became_first = Instant::now();
        loop {
            // While only the first restores are slow, nobody waits for long. Near the limit, each waits its own time.
            let has_running = self.state.lock().rooms[Stage::Running as usize] > 0;
            if let Some(verdict) = self.try_admit(if has_running { became_first } else { arrived }.elapsed()) {
                return verdict;
            }
            sleep(WAIT_STEP).await;
        }
    }

    /// Returns the verdict, unless it depends on restores that have not finished.
    #[expect(clippy::option_option, reason = "the inner one is the result of `admit_restore`")]
    fn try_admit(self: &Arc<Self>, waited: Duration) -> Option<Option<Counted>> {
        let is_limited = self.state.lock().limit.is_some();
        let used = is_limited.then(own_memory).flatten();
        let mut state = self.state.lock();
        let [_, restoring, running] = state.rooms;
        if let Some(memory) = state.observe(used)
            && !state.estimate.has_space_for(memory, running + restoring + 1)
        {
            if restoring > 0 && waited < if running > 0 { WAIT_MAX } else { FIRST_WAIT_MAX * (restoring.ilog2() + 1) } {
                return None;
            }
            if state.estimate.is_exhausted(memory, running) {
                return Some(None);
            }
        }
        state.rooms[Stage::Restoring as usize] += 1;
        Some(Some(Counted(Arc::clone(self), Stage::Restoring)))
    }
}

impl State {
    #[expect(clippy::cast_precision_loss, reason = "the sizes are far below 2^53")]
    fn observe(&mut self, used: Option<u64>) -> Option<MemoryUse> {
        let memory = used.zip(self.limit).map(|(used, limit)| MemoryUse { used: used as f64, limit: limit as f64 });
        let [present, _, running] = self.rooms;
        self.fits = memory.and_then(|memory| {
            self.estimate.observe(memory, running, present);
            self.estimate.fits(memory)
        });
        memory
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.state.lock().rooms[self.1 as usize] -= 1;
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::util::task::spawn;

    #[tokio::test(start_paused = true)]
    async fn slow_first_restores_admit_ever_more_others_but_not_all_at_once() {
        let memory = Arc::new(Memory::default());
        memory.update(Some(1 << 40), own_memory());
        for _ in 0..40 {
            let memory = Arc::clone(&memory);
            spawn(async move {
                let _restoring = memory.admit_restore().await;
                std::future::pending::<()>().await;
            });
        }
        let mut counts = Vec::new();
        sleep(FIRST_WAIT_MAX / 2).await;
        for _ in 0..7 {
            counts.push(memory.state.lock().rooms[Stage::Restoring as usize]);
            sleep(FIRST_WAIT_MAX).await;
        }
        assert_eq!(counts, [1, 2, 4, 8, 16, 32, 40]);
    }
}
