//! What an adapter knows about the number of shards for each room type.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use tokio::sync::Notify;

use crate::redis::options::SHARDS;

/// Both counts only grow, so replies may report them in any order.
#[derive(Debug)]
pub(in crate::redis) struct ShardCounts {
    current: AtomicU32,
    settled: AtomicU32,
    /// Notified when this adapter's servers may be missing from some shards.
    pub(super) raised: Notify,
}

impl ShardCounts {
    pub(in crate::redis) fn new(configured: u32) -> Self {
        Self { current: configured.into(), settled: 1.into(), raised: Notify::new() }
    }

    pub(in crate::redis) fn current(&self) -> u32 {
        self.current.load(SeqCst)
    }

    /// The lowest count by which a named room may still be placed.
    pub(in crate::redis) fn settled(&self) -> u32 {
        self.settled.load(SeqCst)
    }

    /// Whether all named rooms are in their homes.
    pub(in crate::redis) fn is_settled(&self) -> bool {
        self.settled() >= self.current()
    }

    pub(in crate::redis) fn note(&self, count: u32) {
        if SHARDS.contains(&count) {
            self.notify_if_above(self.current.fetch_max(count, SeqCst));
        }
    }

    pub(in crate::redis) fn note_settled(&self, count: u32) {
        self.settled.fetch_max(count, SeqCst);
    }

    /// Has this adapter's servers added to the new shards, if the count is now above `before`.
    pub(in crate::redis) fn notify_if_above(&self, before: u32) {
        if self.current() > before {
            self.raised.notify_one();
        }
    }
}
