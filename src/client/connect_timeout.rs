//! Adapts the connect timeout to a slow network. One dead server among others does not lengthen it.

use std::time::Duration;

/// The timeout grows to at most four times the configured one.
const DOUBLINGS_MAX: usize = 2;

/// With two handshake times, the timeout for a server that may well be gone. Not every network refuses such a connection.
const SHORT: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct ConnectTimeout {
    /// How long the last successful attempt took.
    last_success: Duration,
    /// The attempts that have timed out since then.
    timeouts: usize,
    /// The URLs that have had the short timeout on the way to the present goal.
    hurried: Vec<String>,
}

impl ConnectTimeout {
    /// The timeout of the next attempt. It doubles whenever all `addresses` have timed out.
    pub(super) fn next(&self, configured: Duration, addresses: usize) -> Duration {
        let doubled = |times: usize| configured.saturating_mul(1 << times.min(DOUBLINGS_MAX));
        (self.last_success * 2).clamp(doubled(self.timeouts / addresses.max(1)), doubled(DOUBLINGS_MAX))
    }

    /// A timeout that lets the client go on to other addresses soon. Each URL gets it once: its network may just be slow.
    pub(super) fn short(&mut self, url: &str) -> Option<Duration> {
        if self.hurried.iter().any(|hurried| hurried == url) {
            return None;
        }
        self.hurried.push(url.to_owned());
        Some(SHORT + self.last_success * 2)
    }

    pub(super) fn on_new_goal(&mut self) {
        self.hurried.clear();
    }

    pub(super) fn on_timeout(&mut self) {
        self.timeouts += 1;
    }

    pub(super) fn on_success(&mut self, took: Duration) {
        (self.last_success, self.timeouts) = (took, 0);
    }
}
