//! Slows a node's saves while a disk is nearly full.
//!
//! The quota admits saves that replace others. Their space is freed only by the next checkpoint and purge, which take
//! about a second. A faster burst would fill the disk, and stop its node.

use std::time::Duration;

use tokio::{
    sync::Mutex,
    time::{Instant, sleep_until},
};

/// Saves may take this fraction of the free space each second. Each is written twice, and other nodes save too.
const FREE_DIVISOR: u64 = 16;
const BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;
/// How far saves may run ahead of that rate.
const BURST: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Holds the time until which earlier saves have used up the rate.
#[derive(Debug, Default)]
pub(super) struct Pacer(Mutex<Option<Instant>>);

impl Pacer {
    /// Waits for the turn of a save. Cancel-safe.
    pub(super) async fn wait(&self, bytes: u64, free_bytes: impl FnOnce() -> u64) {
        let mut used_until = self.0.lock().await;
        let now = Instant::now();
        let start = used_until.unwrap_or(now).max(now);
        if start > now + BURST {
            sleep_until(start - BURST).await;
        }
        let rate = (free_bytes() / FREE_DIVISOR).max(BYTES_PER_SECOND_MIN);
        *used_until = Some(start + Duration::from_micros(bytes * 1_000_000 / rate).min(PAUSE_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn saves_wait_only_if_little_space_is_free() {
        for (free_mb, seconds) in [(10_000, 0), (160, 9), (0, 94)] {
            let pacer = Pacer::default();
            let began = Instant::now();
            for _ in 0..100 {
                pacer.wait(1_000_000, || free_mb * 1_000_000).await;
            }
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
    }
}
