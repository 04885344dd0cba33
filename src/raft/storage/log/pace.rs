//! Measures how long the disk takes to make the log durable. The caller passes in the time.

use std::time::Duration;

use tokio::time::Instant;

/// How long the slowest flush is remembered.
const MEMORY: Duration = Duration::from_secs(10);

/// Tracks recent flush latency.
#[derive(Debug, Default)]
pub(in crate::raft) struct DiskPace {
    /// Start time of the current flush.
    begun: Option<Instant>,
    /// Duration and end time of the slowest recent flush.
    slowest: Option<(Duration, Instant)>,
}

impl DiskPace {
    /// Records the start of a flush.
    pub(in crate::raft) fn begin(&mut self, now: Instant) {
        self.begun = Some(now);
    }

    /// Records the end of a flush, and returns its duration.
    pub(in crate::raft) fn end(&mut self, now: Instant) -> Option<Duration> {
        let took = now.saturating_duration_since(self.begun.take()?);
        let counts = |(slowest, then): &(Duration, Instant)| *slowest > took && now < *then + MEMORY;
        if !self.slowest.as_ref().is_some_and(counts) {
            self.slowest = Some((took, now));
        }
        Some(took)
    }

    /// Returns the start time of the running flush.
    pub(in crate::raft) fn running(&self) -> Option<Instant> {
        self.begun
    }

    /// Returns the duration of the slowest recent flush, or of the running flush if that is longer. The value does not
    /// decay while the log is idle.
    pub(in crate::raft) fn flush_time(&self, now: Instant) -> Duration {
        let running = self.begun.map(|begun| now.saturating_duration_since(begun));
        running.max(self.slowest.map(|(slowest, _)| slowest)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_flush_is_remembered_for_ten_seconds() {
        let start = Instant::now();
        let ms = Duration::from_millis;
        let mut pace = DiskPace::default();
        assert_eq!(pace.flush_time(start), ms(0));
        pace.begin(start);
        assert_eq!(pace.flush_time(start + ms(700)), ms(700), "it is not over yet");
        pace.end(start + ms(900));
        for second in 1..=15 {
            let now = start + ms(second * 1_000);
            pace.begin(now);
            pace.end(now + ms(2));
            let expected = if second < 11 { ms(900) } else { ms(2) };
            assert_eq!(pace.flush_time(now + ms(2)), expected, "after {second} s");
        }
    }
}
