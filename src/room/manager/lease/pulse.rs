//! Tells whether the rooms' threads still run tasks.

use std::time::Duration;

use tokio::{runtime::Handle, task::JoinHandle, time::Instant};

use crate::util::task::boxed;

/// How long the rooms' threads may do nothing before this server sends no more heartbeats.
pub(super) const STUCK_AFTER: Duration = Duration::from_secs(5);

/// What the rooms' threads have done since the last look.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Threads {
    /// They work, or have not been silent for long.
    Turn,
    /// They have done nothing for [`STUCK_AFTER`].
    Stuck,
    /// Their runtime was shut down.
    Gone,
}

/// Watches the runtime that the rooms run on: it is given an empty task, and the next one once that has run.
pub(super) struct Pulse {
    rooms: Handle,
    probe: JoinHandle<()>,
    looked: Instant,
    silence: Duration,
}

impl Pulse {
    pub(super) fn new(rooms: Handle) -> Self {
        let probe = rooms.spawn(boxed(async {}));
        Self { rooms, probe, looked: Instant::now(), silence: Duration::ZERO }
    }

    /// Looks at the threads; called once in each `period`.
    pub(super) async fn look(&mut self, period: Duration) -> Threads {
        let passed = self.looked.elapsed();
        self.looked = Instant::now();
        if !self.probe.is_finished() {
            self.silence = longer(self.silence, passed, period);
            return if self.silence < STUCK_AFTER { Threads::Turn } else { Threads::Stuck };
        }
        self.silence = Duration::ZERO;
        let ran = (&mut self.probe).await.is_ok();
        self.probe = self.rooms.spawn(boxed(async {}));
        if ran { Threads::Turn } else { Threads::Gone }
    }
}

/// The silence after `passed` more time without a sign. While the whole process was paused nobody could give one, so a
/// long gap between two looks counts as two periods only.
fn longer(silence: Duration, passed: Duration, period: Duration) -> Duration {
    silence + passed.min(period * 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_paused_process_does_not_take_its_threads_for_stuck() {
        let period = Duration::from_millis(200);
        assert_eq!(longer(Duration::ZERO, Duration::from_mins(1), period), period * 2);
        let silence = (0..25).fold(Duration::ZERO, |silence, _| longer(silence, period, period));
        assert_eq!(silence, STUCK_AFTER);
    }
}
