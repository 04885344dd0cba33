//! Tells a slow hook from one whose thread waits for a core.
//!
//! Isolating the latter makes an overload worse: each room gets a thread, so more hooks wait, and stay isolated. A
//! `kill -9` then finds the crash markers of all those rooms open.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The unit of CPU times in `/proc`, in milliseconds.
const TICK_MS: u64 = 10;

/// The scheduler's record of one thread. Only Linux has it.
pub(super) struct ThreadStat(Option<PathBuf>);

#[derive(Clone, Copy)]
pub(super) struct ThreadState {
    /// Whether the thread runs or waits for a core.
    is_runnable: bool,
    cpu: Duration,
}

/// The time that one call has computed or slept.
#[derive(Default)]
pub(super) struct OwnTime {
    total: Duration,
    last_cpu: Option<Duration>,
}

impl ThreadStat {
    pub(super) fn of_this_thread() -> Self {
        Self(fs::read_link("/proc/thread-self").ok().map(|thread| Path::new("/proc").join(thread).join("stat")))
    }

    pub(super) fn read(&self) -> Option<ThreadState> {
        let text = fs::read_to_string(self.0.as_ref()?).ok()?;
        // The state follows the thread's name, which may contain spaces. User and system time are fields 14 and 15.
        let mut fields = text.rsplit_once(") ")?.1.split(' ');
        let is_runnable = fields.next()? == "R";
        let ticks = fields.nth(10)?.parse::<u64>().ok()? + fields.next()?.parse::<u64>().ok()?;
        Some(ThreadState { is_runnable, cpu: Duration::from_millis(ticks * TICK_MS) })
    }
}

impl OwnTime {
    /// Adds a sample, and returns the total. Without a state, all time counts.
    pub(super) fn add(&mut self, passed: Duration, state: Option<ThreadState>) -> Duration {
        self.total += match state {
            Some(ThreadState { is_runnable: true, cpu }) => cpu.saturating_sub(self.last_cpu.unwrap_or(cpu)),
            _ => passed,
        };
        self.last_cpu = state.map(|state| state.cpu);
        self.total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_for_a_core_does_not_count() {
        let state = |is_runnable, ms| Some(ThreadState { is_runnable, cpu: Duration::from_millis(ms) });
        let mut time = OwnTime::default();
        let states = [state(true, 500), state(true, 500), state(true, 510), state(false, 510), None];
        assert_eq!(states.map(|state| time.add(Duration::from_millis(20), state).as_millis()), [0, 0, 10, 30, 50]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn computing_thread_gains_time() {
        let stat = ThreadStat::of_this_thread();
        let mut time = OwnTime::default();
        let began = std::time::Instant::now();
        while time.add(Duration::ZERO, stat.read()).is_zero() {
            assert!(began.elapsed() < Duration::from_secs(30));
        }
    }
}
