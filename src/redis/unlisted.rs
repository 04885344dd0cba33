//! The key prefixes that an adapter has written to, and has yet to list for their sweeps: see `sweeps`.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::scripts::arguments::time;

/// How many prefixes may wait while the list is unavailable. Further ones wait for the next search.
const UNLISTED_MAX: usize = 100_000;

/// Each prefix with the milliseconds until its sweep.
#[derive(Debug, Default)]
pub(super) struct Unlisted(Mutex<BTreeMap<String, u64>>);

impl Unlisted {
    /// Returns a guard that notes the prefix once a write is over, whatever its outcome.
    pub(super) fn after_write<'a>(&'a self, base: &'a str, kept_ms: u64) -> impl Drop + use<'a> {
        Write { unlisted: self, base, kept_ms }
    }

    pub(super) fn note(&self, base: String, kept_ms: u64) {
        let mut unlisted = self.0.lock();
        if unlisted.len() < UNLISTED_MAX {
            unlisted.entry(base).and_modify(|earlier| *earlier = kept_ms.min(*earlier)).or_insert(kept_ms);
        }
    }

    pub(super) fn take(&self, limit: usize) -> Vec<(String, u64)> {
        let mut unlisted = self.0.lock();
        std::iter::from_fn(|| unlisted.pop_first()).take(limit).collect()
    }
}

struct Write<'a> {
    unlisted: &'a Unlisted,
    base: &'a str,
    kept_ms: u64,
}

impl Drop for Write<'_> {
    fn drop(&mut self) {
        self.unlisted.note(self.base.to_owned(), time(self.kept_ms));
    }
}
