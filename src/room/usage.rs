//! How much of the server's time a room takes.

use std::{
    sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct RoomUsage {
    nanos: AtomicU64,
    ticks: AtomicU32,
    skipped_ticks: AtomicU32,
    /// When the room last moved here, or was to move away.
    pub(crate) moved_at: Mutex<Option<Instant>>,
}

/// A room's time in some period, in seconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RoomTime {
    pub(crate) used: f64,
    /// What it would have used without skipping ticks.
    pub(crate) needed: f64,
}

impl RoomUsage {
    /// Adds the time of one poll of the room's task or its work, which includes all hooks.
    pub(crate) fn add_time(&self, time: Duration) {
        self.nanos.fetch_add(u64::try_from(time.as_nanos()).unwrap_or(0), Relaxed);
    }

    pub(crate) fn add_tick(&self, skipped: u32) {
        self.ticks.fetch_add(1, Relaxed);
        self.skipped_ticks.fetch_add(skipped, Relaxed);
    }

    /// Returns the time since the last call.
    pub(crate) fn take(&self) -> RoomTime {
        let used = Duration::from_nanos(self.nanos.swap(0, Relaxed)).as_secs_f64();
        let [ticks, skipped] = [&self.ticks, &self.skipped_ticks].map(|count| f64::from(count.swap(0, Relaxed)));
        RoomTime { used, needed: used * (1.0 + skipped / ticks.max(1.0)) }
    }
}
