//! The clock through which the crate reads the time.
//!
//! Code that makes decisions gets the time as a value; the code around it reads the clock here. There
//! are two readings, never mixed: [`Clock::wall_ms`] for timestamps that people read, and
//! [`Clock::boot`] for every deadline, since it never jumps and also counts while the machine is suspended.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// A time source: the system clock, the Tokio runtime's clock, or a manual clock for tests. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Clock {
    source: Source,
}

#[derive(Debug, Clone, Default)]
enum Source {
    #[default]
    System,
    Runtime(tokio::time::Instant),
    Manual(Arc<AtomicU64>),
}

/// The initial reading of a runtime clock.
const RUNTIME_START: Duration = Duration::from_hours(1);

impl Clock {
    /// Returns a clock that reads the system time.
    pub fn system() -> Self {
        Self::default()
    }

    /// A clock that stays at `start_ms` until [`Clock::advance`] moves it.
    pub fn manual(start_ms: u64) -> Self {
        Self { source: Source::Manual(Arc::new(AtomicU64::new(start_ms))) }
    }

    /// Returns a clock that follows the current Tokio runtime's time, including paused time in tests. The clock starts
    /// at one hour rather than zero.
    pub fn runtime() -> Self {
        Self { source: Source::Runtime(tokio::time::Instant::now()) }
    }

    /// Advances a manual clock. Does nothing on other clocks.
    pub fn advance(&self, by: Duration) {
        if let Source::Manual(manual) = &self.source {
            manual.fetch_add(millis(by), Ordering::SeqCst);
        }
    }

    /// Milliseconds since 1970 by the wall clock, which may jump.
    pub fn wall_ms(&self) -> u64 {
        match &self.source {
            Source::Manual(manual) => manual.load(Ordering::SeqCst),
            Source::Runtime(start) => millis(RUNTIME_START + start.elapsed()),
            Source::System => SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, millis),
        }
    }

    /// Corrects for clock skew in a timestamp that another clock produced `age_ms` ago. The correction is in whole
    /// seconds, so timestamps from an accurate clock are unchanged.
    pub(crate) fn correct_stamp(&self, stamp_ms: u64, age_ms: i128) -> u64 {
        let error_ms = i128::from(self.wall_ms()) - age_ms - i128::from(stamp_ms);
        u64::try_from(i128::from(stamp_ms) + error_ms / 1000 * 1000).unwrap_or_default()
    }

    /// The time of a manual clock; `None` for other clocks.
    pub(crate) fn manual_ms(&self) -> Option<u64> {
        match &self.source {
            Source::Manual(manual) => Some(manual.load(Ordering::SeqCst)),
            Source::Runtime(_) | Source::System => None,
        }
    }

    /// Time since the machine started, including suspended time (`CLOCK_BOOTTIME`); only comparable on one machine.
    /// On Windows its origin is arbitrary, and it is only comparable within one process.
    pub fn boot(&self) -> Duration {
        match &self.source {
            Source::Manual(manual) => Duration::from_millis(manual.load(Ordering::SeqCst)),
            Source::Runtime(start) => RUNTIME_START + start.elapsed(),
            Source::System => crate::platform::boot_time(),
        }
    }
}

/// Converts a duration to whole milliseconds, saturating at `u64::MAX`.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
