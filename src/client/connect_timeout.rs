//! Adapts the connect timeout to a slow network. The timeout does not grow just because one of several servers is down.

use std::time::Duration;

/// How many times the configured connect timeout may be doubled.
const DOUBLINGS_MAX: usize = 2;

/// Short connect timeout for a server that may be down. Some networks silently drop connections to a dead server
/// instead of refusing them. The client adds twice the duration of its last handshake to this value.
const SHORT: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct ConnectTimeout {
    /// How long the last successful attempt took.
    last_success: Duration,
    /// The number of timeouts since the last success.
    timeouts: usize,
    /// The URLs already tried with the short timeout during the current connect, join or reconnect.
    tried_short: Vec<String>,
}

impl ConnectTimeout {
    /// Returns the timeout for the next attempt. The timeout doubles each time all addresses have timed out, up to four
    /// times `configured`.
    pub(super) fn next(&self, configured: Duration, addresses: usize) -> Duration {
        let doubled = |times: usize| configured.saturating_mul(1 << times.min(DOUBLINGS_MAX));
        (self.last_success * 2).clamp(doubled(self.timeouts / addresses.max(1)), doubled(DOUBLINGS_MAX))
    }

    /// Returns a short timeout for the first attempt on `url`, so that the client soon tries other addresses. Returns
    /// `None` for later attempts, since the network may just be slow.
    pub(super) fn short(&mut self, url: &str) -> Option<Duration> {
        if self.tried_short.iter().any(|tried_short| tried_short == url) {
            return None;
        }
        self.tried_short.push(url.to_owned());
        Some(SHORT + self.last_success * 2)
    }

    pub(super) fn on_new_goal(&mut self) {
        self.tried_short.clear();
    }

    pub(super) fn on_timeout(&mut self) {
        self.timeouts += 1;
    }

    pub(super) fn on_success(&mut self, took: Duration) {
        (self.last_success, self.timeouts) = (took, 0);
    }
}
