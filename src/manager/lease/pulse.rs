//! Detects when the rooms' runtime stops running tasks.

use std::time::Duration;

use tokio::{runtime::Handle, task::JoinHandle, time::Instant};

use crate::util::task::boxed;

/// This server stops sending heartbeats once the rooms' runtime has stalled for this long.
pub(super) const STUCK_AFTER: Duration = Duration::from_secs(5);

/// The health of the rooms' runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Threads {
    /// The runtime runs tasks, or has stalled only briefly.
    Turn,
    /// The runtime has stalled for [`STUCK_AFTER`].
    Stuck,
    /// The runtime was shut down.
    Gone,
}

/// Probes the rooms' runtime by spawning one empty task at a time.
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

    /// Returns the runtime's health, based on whether the probe task has run. Call once per `period`.
    pub(super) async fn look(&mut self, period: Duration) -> Threads {
        let passed = self.looked.elapsed();
        self.looked = Instant::now();
        if !self.probe.is_finished() {
            self.silence = add_stall_time(self.silence, passed, period);
            return if self.silence < STUCK_AFTER { Threads::Turn } else { Threads::Stuck };
        }
        self.silence = Duration::ZERO;
        let ran = (&mut self.probe).await.is_ok();
        self.probe = self.rooms.spawn(boxed(async {}));
        if ran { Threads::Turn } else { Threads::Gone }
    }
}

/// Adds `passed` to the stall time, but adds at most two periods. The cap keeps a pause of the whole process from
/// counting as a stall.
fn add_stall_time(silence: Duration, passed: Duration, period: Duration) -> Duration {
    silence + passed.min(period * 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_pause_does_not_count_as_a_stall() {
        let period = Duration::from_millis(200);
        assert_eq!(add_stall_time(Duration::ZERO, Duration::from_mins(1), period), period * 2);
        let silence = (0..25).fold(Duration::ZERO, |silence, _| add_stall_time(silence, period, period));
        assert_eq!(silence, STUCK_AFTER);
    }
}
