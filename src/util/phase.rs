//! Aligns periodic work in time, so that tasks with the same phase share a wake-up. Pure: time is passed in.

use std::time::Duration;

use tokio::time::Instant;

/// Returns the first time after `now` that is `lead` ahead of a whole number of periods since `origin`. `period` must
/// not be zero.
pub(crate) fn next_in_phase(origin: Instant, period: Duration, lead: Duration, now: Instant) -> Instant {
    let passed = (now - origin + lead).as_nanos() % period.as_nanos();
    now + period - Duration::from_nanos_u128(passed)
}
