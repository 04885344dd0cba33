//! Log lines that a crowd or a stranger can cause at once: [`log_limited!`] writes at most one a second for each place in
//! the code, and a [`LineLimit`] at most one in a time of its own.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The shortest time between two lines of one kind, as a rule.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);

/// Decides which lines of one kind are written.
#[derive(Debug)]
pub(crate) struct LineLimit {
    /// The shortest time between two.
    pause: Duration,
    /// When the last line was written, and how many were left out since.
    last: Mutex<(Option<Instant>, u64)>,
}

impl LineLimit {
    pub(crate) const fn every(pause: Duration) -> Self {
        Self { pause, last: Mutex::new((None, 0)) }
    }

    /// `Some` if a line may be written now: how many were left out since the last one.
    pub(crate) fn admit(&self, now: Instant) -> Option<u64> {
        let mut last = self.last.lock();
        if last.0.is_some_and(|written| now.saturating_duration_since(written) < self.pause) {
            last.1 += 1;
            return None;
        }
        last.0 = Some(now);
        Some(std::mem::take(&mut last.1))
    }
}

/// Logs like `tracing::warn!` and its like, `log_limited!(warn, room = %id, "text")`, but from each place at most once
/// a second; the next line then says as `left_out` how many there were in between. Those are logged at DEBUG.
macro_rules! log_limited {
    ($level:ident, $($line:tt)+) => {{
        static LIMIT: $crate::util::log_limit::LineLimit =
            $crate::util::log_limit::LineLimit::every($crate::util::log_limit::PAUSE);
        match LIMIT.admit(std::time::Instant::now()) {
            Some(left_out) => {
                // A field that is `None` is not written.
                let left_out = (left_out > 0).then_some(left_out);
                tracing::$level!(left_out, $($line)+);
            }
            None => tracing::debug!($($line)+),
        }
    }};
}
pub(crate) use log_limited;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_stands_for_all_that_came_meanwhile() {
        let (limit, start) = (LineLimit::every(PAUSE), Instant::now());
        assert_eq!(limit.admit(start), Some(0));
        assert_eq!((0..40_000).filter_map(|_| limit.admit(start + PAUSE / 2)).count(), 0);
        assert_eq!(limit.admit(start + PAUSE), Some(40_000));
    }
}
