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

pub(crate) use self::reading::ClockReading;

/// Wall clocks agree if they differ by at most this many milliseconds.
pub(crate) const TOLERANCE_MS: u64 = 5_000;
/// The value of an anchor before the first comparison with the cluster.
const UNSET: u64 = 1 << 63;

mod reading {
    /// The wall-clock time of one machine, in milliseconds since 1970.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
    pub struct ClockReading {
        pub(crate) system_ms: u64,
        /// The time that the machine last agreed on with its cluster, advanced by its monotonic clock.
        pub(crate) agreed_ms: Option<u64>,
    }
}

/// A time source: the system clock, the Tokio runtime's clock, or a manual clock for tests. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Clock {
    source: Source,
    /// The agreed wall-clock time minus the time since boot, wrapping. `None` unless a cluster checks this clock.
    anchor: Option<Arc<AtomicU64>>,
}

#[derive(Debug, Clone, Default)]
enum Source {
    #[default]
    System,
    Runtime(tokio::time::Instant),
    Manual(Arc<AtomicU64>),
    /// Another clock, with a wrapping offset to its wall-clock time.
    Shifted(Arc<Clock>, Arc<AtomicU64>),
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
        Self { source: Source::Manual(Arc::new(AtomicU64::new(start_ms))), anchor: None }
    }

    /// Returns a clock that follows the current Tokio runtime's time, including paused time in tests. The clock starts
    /// at one hour rather than zero.
    pub fn runtime() -> Self {
        Self { source: Source::Runtime(tokio::time::Instant::now()), anchor: None }
    }

    /// Advances a manual clock. Does nothing on other clocks.
    pub fn advance(&self, by: Duration) {
        if let Source::Manual(manual) = &self.source {
            manual.fetch_add(millis(by), Ordering::SeqCst);
        }
    }

    /// Returns a clock that follows this one and counts as a system clock, and a function that sets its error in
    /// milliseconds. Only for tests.
    pub(crate) fn shifted(self) -> (Self, impl Fn(i64)) {
        let offset = Arc::new(AtomicU64::new(0));
        let clock = Self { source: Source::Shifted(Arc::new(self), Arc::clone(&offset)), anchor: None };
        (clock, move |error_ms: i64| offset.store(error_ms.cast_unsigned(), Ordering::SeqCst))
    }

    /// Milliseconds since 1970 by the wall clock, which may jump. A room's clock gives the cluster's time instead while
    /// the system clock [disagrees](crate::guide::runbook#a-clock-or-certificate-is-wrong) with it.
    pub fn wall_ms(&self) -> u64 {
        let system_ms = self.unchecked_ms();
        self.agreed_ms().filter(|agreed_ms| agreed_ms.abs_diff(system_ms) > TOLERANCE_MS).unwrap_or(system_ms)
    }

    /// Returns a clock that can be [anchored](Self::anchor), unless this is a test's clock. Its clones share the anchor.
    pub(crate) fn checked(self) -> Self {
        Self { anchor: self.is_real().then(|| Arc::new(AtomicU64::new(UNSET))), ..self }
    }

    /// Whether this clock follows the system's time.
    pub(crate) fn is_real(&self) -> bool {
        !matches!(self.source, Source::Manual(_) | Source::Runtime(_))
    }

    /// Reads the system time and the agreed time; `None` if this clock cannot be anchored.
    pub(crate) fn reading(&self) -> Option<ClockReading> {
        self.anchor.is_some().then(|| ClockReading { system_ms: self.unchecked_ms(), agreed_ms: self.agreed_ms() })
    }

    /// Records that the cluster's wall-clock time was `agreed_ms` when [`boot`](Self::boot) returned `at`.
    pub(crate) fn anchor(&self, agreed_ms: u64, at: Duration) {
        if let Some(anchor) = &self.anchor {
            anchor.store(agreed_ms.wrapping_sub(millis(at)), Ordering::SeqCst);
        }
    }

    fn agreed_ms(&self) -> Option<u64> {
        let anchor = self.anchor.as_ref()?.load(Ordering::SeqCst);
        (anchor != UNSET).then(|| anchor.wrapping_add(millis(self.boot())))
    }

    fn unchecked_ms(&self) -> u64 {
        match &self.source {
            Source::Shifted(base, offset) => base.wall_ms().wrapping_add(offset.load(Ordering::SeqCst)),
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
            _ => None,
        }
    }

    /// Time since the machine started, including suspended time (`CLOCK_BOOTTIME`); only comparable on one machine.
    /// On Windows its origin is arbitrary, and it is only comparable within one process.
    pub fn boot(&self) -> Duration {
        match &self.source {
            Source::Manual(manual) => Duration::from_millis(manual.load(Ordering::SeqCst)),
            Source::Runtime(start) => RUNTIME_START + start.elapsed(),
            Source::System => crate::platform::boot_time(),
            Source::Shifted(base, _) => base.boot(),
        }
    }
}

/// Converts a duration to whole milliseconds, saturating at `u64::MAX`.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
