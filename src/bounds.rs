//! The bounds of the options that are times, for the library and for the flags.
//!
//! The library refuses only what cannot work, and caps what is too long to be added to an instant. A flag's range is
//! narrower, since a bare number outside it was probably meant in another unit. Raft's own timing has relations between
//! its options, and is checked by `RaftConfig::validate`.

use std::{ops::RangeInclusive, time::Duration};

/// Stands for any longer time. No process runs this long, and every platform can add it to an instant.
pub(crate) const NEVER: Duration = Duration::from_hours(30 * 365 * 24);
/// The longest time for which the registry holds a seat, or the offer of a room.
pub(crate) const HOLD_MS_MAX: u64 = 10 * 60 * 1000;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const MILLISECOND: Duration = Duration::from_millis(1);

/// The bounds of one option.
pub(crate) struct TimeBounds {
    field: &'static str,
    least: Duration,
    most: Duration,
    /// The range of the option's flag, if it has one.
    pub(crate) flag_ms: RangeInclusive<u64>,
}

pub(crate) const HEARTBEAT_INTERVAL: TimeBounds = any("heartbeat_interval").flag(10..=DAY_MS);
pub(crate) const SNAPSHOT_INTERVAL: TimeBounds = any("snapshot_interval").flag(0..=DAY_MS);
pub(crate) const MIGRATION_TIMEOUT: TimeBounds = any("migration_timeout").flag(100..=DAY_MS);
pub(crate) const SEAT_HOLD: TimeBounds =
    TimeBounds { most: Duration::from_millis(HOLD_MS_MAX), ..positive("seat_hold") };
pub(crate) const MEMORY_SERVER_TTL: TimeBounds = positive("server_ttl").flag(100..=HOUR_MS);
pub(crate) const TTL_CHECK_INTERVAL: TimeBounds = any("ttl_check_interval").flag(10..=HOUR_MS);
pub(crate) const REDIS_SERVER_TTL: TimeBounds = TimeBounds { least: Duration::from_millis(100), ..MEMORY_SERVER_TTL };
pub(crate) const CALL_MAX: TimeBounds = positive("call_max").flag(100..=HOUR_MS);
pub(crate) const PING_INTERVAL: TimeBounds = positive("ping_interval").flag(100..=HOUR_MS);
pub(crate) const HANDSHAKE_TIMEOUT: TimeBounds = positive("handshake_timeout");

const fn any(field: &'static str) -> TimeBounds {
    TimeBounds { field, least: Duration::ZERO, most: NEVER, flag_ms: 0..=0 }
}

const fn positive(field: &'static str) -> TimeBounds {
    TimeBounds { least: MILLISECOND, ..any(field) }
}

impl TimeBounds {
    const fn flag(self, flag_ms: RangeInclusive<u64>) -> Self {
        Self { flag_ms, ..self }
    }

    pub(crate) fn cap(&self, time: Duration) -> Duration {
        time.min(self.most)
    }

    /// Refuses a time that is too short, with a message that names the option.
    pub(crate) fn check(&self, time: Duration) -> Result<(), String> {
        let Self { field, least, .. } = self;
        if time < *least { Err(format!("{field} is {time:?}: give {least:?} or more")) } else { Ok(()) }
    }
}
