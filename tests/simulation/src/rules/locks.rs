//! Checks that a lock has one holder until it expires or is released.

use std::collections::BTreeMap;

/// A lock's TTL is divided by this number to get the margin for clock drift. Each clock drifts by at most 1 %.
const CLOCKS_DIFFER: u64 = 50;

/// The history of lock holders.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// The recorded lock grants, indexed by (lock key, token). Later grants have larger tokens.
    held: BTreeMap<(String, u64), Held>,
}

#[derive(Debug)]
struct Held {
    node: usize,
    /// No other node may acquire the lock before this time.
    until_ms: u64,
}

/// Returns the earliest time at which a lock may expire, allowing for clock drift and the simulation's step size.
fn certain(asked_ms: u64, ttl_ms: u64) -> u64 {
    (asked_ms + ttl_ms - ttl_ms / CLOCKS_DIFFER).saturating_sub(5)
}

impl Locks {
    /// Checks and records the grant of a lock requested at `asked_ms`.
    pub(crate) fn granted(
        &mut self,
        key: &str,
        token: u64,
        node: usize,
        asked_ms: u64,
        ttl_ms: u64,
        now_ms: u64,
    ) -> Result<(), String> {
        let before = self.held.range((key.to_owned(), 0)..(key.to_owned(), token)).next_back();
        if let Some(((_, older), held)) = before
            && now_ms < held.until_ms
        {
            let left = held.until_ms - now_ms;
            return Err(format!(
                "s{node} got the lock {key} (token {token}) {left} ms before the time of s{} (token {older}) was over",
                held.node
            ));
        }
        self.held.insert((key.to_owned(), token), Held { node, until_ms: certain(asked_ms, ttl_ms) });
        Ok(())
    }

    /// Records an extension requested at `asked_ms`.
    pub(crate) fn extended(&mut self, key: &str, token: u64, asked_ms: u64, ttl_ms: u64) {
        if let Some(held) = self.held.get_mut(&(key.to_owned(), token)) {
            held.until_ms = certain(asked_ms, ttl_ms);
        }
    }

    /// Stops requiring the lock to be held, because it is about to be extended or released. Returns the time until
    /// which the lock was guaranteed.
    pub(crate) fn changes(&mut self, key: &str, token: u64) -> u64 {
        let held = self.held.get_mut(&(key.to_owned(), token));
        held.map_or_default(|held| std::mem::take(&mut held.until_ms))
    }
}
