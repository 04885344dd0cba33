//! Measures the duration of every 64th event only, because reading the clock costs more than handling a typical
//! message.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::Instant,
};

const EVERY: u32 = 64;

/// Counts events of one kind and selects the ones to time.
#[derive(Debug, Default)]
pub(crate) struct Sampling(AtomicU32);

impl Sampling {
    pub(crate) const fn new() -> Self {
        Self(AtomicU32::new(0))
    }

    /// Returns the current time for the first event and every 64th after it, and `None` for the others.
    pub(crate) fn begin(&self) -> Option<Instant> {
        self.0.fetch_add(1, Ordering::Relaxed).is_multiple_of(EVERY).then(Instant::now)
    }
}
