//! Detects two clients that take one seat from each other in turn.
//!
//! Normally the connection that loses its seat is closed. Some clients reconnect after every close, so two of them with
//! the same session token would displace each other forever. To break the loop, the losing connection is left open
//! after repeated takeovers.

use std::time::Duration;

use tokio::time::Instant;

/// After this many consecutive takeovers of a seat, replaced connections are left open. The number is even, so that the
/// newer of two competing clients ends up with the seat.
const CLOSING_MAX: u32 = 2;
/// The takeover count resets after this long without a takeover.
const QUIET_PERIOD: Duration = Duration::from_mins(1);

/// The recent takeovers of one seat.
#[derive(Debug, Default)]
pub(crate) struct Takeovers {
    count: u32,
    last: Option<Instant>,
}

impl Takeovers {
    /// Records a takeover; returns `true` if two clients appear to be competing for the seat.
    pub(crate) fn record(&mut self, now: Instant) -> bool {
        let is_recent = self.last.replace(now).is_some_and(|last| now - last < QUIET_PERIOD);
        self.count = if is_recent { self.count.saturating_add(1) } else { 1 };
        self.count > CLOSING_MAX
    }
}
