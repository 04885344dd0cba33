//! Schedules ticks and counts skipped ones. Pure: time is passed in.
//!
//! Input that arrived before a tick was due is handled first, so that slow ticks cannot starve input. That input may
//! delay the tick by at most one tick period or the last tick's duration, whichever is longer.

use std::time::Duration;

use tokio::time::Instant;

/// A warning is logged when this many of [`WINDOW`] ticks are late. A tick counts as late if it follows skipped ticks,
/// so one long stall counts only once.
const LATE_TICKS_MAX: u32 = 10;
const WINDOW: u32 = 100;
/// Typical timer delay on an idle machine.
const TIMER_DELAY: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub(crate) struct Ticks {
    period: Duration,
    last_start: Instant,
    last_duration: Duration,
    pub(crate) has_unsent_output: bool,
    backlog: Option<Backlog>,
    /// Accumulated lag behind the tick schedule; less than one tick.
    behind: Duration,
    /// How much later the next tick is due, because the room has changed its slot.
    pub(crate) postponed: Duration,
    /// The number of all ticks and of late ticks in the current [`WINDOW`].
    window: (u32, u32),
}

/// Input to handle before the due tick.
#[derive(Debug)]
pub(crate) struct Backlog {
    /// Number of mailbox commands left to handle.
    pub(crate) commands: usize,
    until: Instant,
}

#[derive(Debug)]
pub(crate) struct Tick {
    /// The time since the previous tick.
    pub(crate) dt: Duration,
    pub(crate) skipped: u32,
    pub(crate) needs_warning: bool,
}

impl Ticks {
    pub(crate) fn new(period: Duration, now: Instant) -> Self {
        let last_duration = Duration::ZERO;
        let behind = Duration::ZERO;
        Self {
            period,
            last_start: now,
            last_duration,
            has_unsent_output: false,
            backlog: None,
            behind,
            postponed: Duration::ZERO,
            window: (0, 0),
        }
    }

    /// Whether the room may have been busy ever since its last tick.
    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        self.last_duration >= self.period || now > self.last_start + self.period + TIMER_DELAY
    }

    /// Marks a tick as due. `commands` is the current length of the mailbox.
    pub(crate) fn set_due(&mut self, commands: usize, now: Instant) {
        self.backlog = Some(Backlog { commands, until: now + self.period.max(self.last_duration) });
    }

    pub(crate) fn is_due(&self) -> bool {
        self.backlog.is_some()
    }

    /// Returns the input to handle before the due tick, or `None` if the tick must run now.
    pub(crate) fn backlog(&mut self, now: Instant) -> Option<&mut Backlog> {
        self.backlog.as_mut().filter(|backlog| now < backlog.until)
    }

    pub(crate) fn begin(&mut self, now: Instant) -> Tick {
        self.backlog = None;
        let dt = now.saturating_duration_since(std::mem::replace(&mut self.last_start, now));
        let behind = (self.behind + dt).saturating_sub(self.period + std::mem::take(&mut self.postponed));
        let skipped = u32::try_from(behind.as_nanos() / self.period.as_nanos().max(1)).unwrap_or(u32::MAX);
        self.behind = behind.saturating_sub(self.period * skipped);
        let (ticks, late) = if self.window.0 < WINDOW { self.window } else { (0, 0) };
        self.window = (ticks + 1, late + u32::from(skipped > 0));
        Tick { dt, skipped, needs_warning: skipped > 0 && self.window.1 == LATE_TICKS_MAX }
    }

    pub(crate) fn end(&mut self, now: Instant) -> Duration {
        self.has_unsent_output = true;
        self.last_duration = self.since_last_start(now);
        self.last_duration
    }

    pub(super) fn since_last_start(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.last_start)
    }

    /// Resumes after a pause. The paused time is excluded from the next tick's `dt`.
    pub(crate) fn resume_after_pause(&mut self, now: Instant) {
        self.last_start = self.last_start.max(now.checked_sub(self.period).unwrap_or(now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn postponed_tick_has_its_real_dt_and_is_not_late() {
        let now = Instant::now();
        let period = Duration::from_millis(30);
        let mut ticks = Ticks::new(period, now);
        ticks.postponed = period / 2;
        let tick = ticks.begin(now + period * 2);
        assert_eq!((tick.dt, tick.skipped), (period * 2, 0));
    }

    /// Counts skipped ticks and warnings for a 30 ms period, given the intervals between ticks.
    fn count(pauses_ms: impl IntoIterator<Item = u64>) -> (u32, usize) {
        let mut now = Instant::now();
        let mut ticks = Ticks::new(Duration::from_millis(30), now);
        pauses_ms.into_iter().fold((0, 0), |(skipped, warnings), pause| {
            now += Duration::from_millis(pause);
            let tick = ticks.begin(now);
            (skipped + tick.skipped, warnings + usize::from(tick.needs_warning))
        })
    }

    #[test]
    fn warns_about_skipped_ticks_only_under_sustained_lag() {
        assert_eq!(count([50, 10].repeat(100)), (0, 0), "jitter");
        assert_eq!(count([30, 3_030, 30]), (100, 0), "one stall");
        assert_eq!(count([45; 200]), (100, 2), "once in each window");
    }
}
