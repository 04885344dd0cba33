//! Converts sizes and ages of the log to indexes.
//!
//! openraft knows only indexes. So this module records *marks*: the last index, the total bytes written, and the time.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// The log growth from which a new mark is recorded; a sixteenth of the smallest limit.
const STEP_BYTES: u64 = 4096;
/// The time after which any growth gets a mark.
const STEP_TIME: Duration = Duration::from_mins(10);

#[derive(Debug, Clone, Copy)]
struct Mark {
    index: u64,
    written: u64,
    at: Instant,
}

/// Samples the log's growth, to find how many entries can be purged.
#[derive(Debug)]
pub(super) struct PurgeMarks {
    marks: VecDeque<Mark>,
    written: u64,
}

impl PurgeMarks {
    /// Starts with the index and the bytes written at the end of each existing log file.
    pub(super) fn new(file_ends: Vec<(u64, u64)>, at: Instant) -> Self {
        Self { marks: file_ends.into_iter().map(|(index, written)| Mark { index, written, at }).collect(), written: 0 }
    }

    /// Records the last log index and the total bytes written.
    pub(super) fn note(&mut self, index: u64, written: u64, at: Instant) {
        self.written = written;
        let step = |last: &Mark| if at - last.at < STEP_TIME { STEP_BYTES } else { 1 };
        if self.marks.back().is_none_or(|last| written >= last.written + step(last)) {
            self.marks.push_back(Mark { index, written, at });
        }
    }

    pub(super) fn forget(&mut self, purged: Option<u64>) {
        while self.marks.front().is_some_and(|mark| Some(mark.index) < purged) {
            self.marks.pop_front();
        }
    }

    /// Returns an index up to which the log can be purged while at least `kept` bytes remain.
    pub(super) fn leaving(&self, kept: u64) -> Option<u64> {
        self.last_where(|mark| self.written.saturating_sub(mark.written) >= kept)
    }

    /// Returns an index up to which all entries have this age.
    pub(super) fn older_than(&self, age: Duration, now: Instant) -> Option<u64> {
        self.last_where(|mark| now - mark.at >= age)
    }

    fn last_where(&self, holds: impl Fn(&Mark) -> bool) -> Option<u64> {
        self.marks.get(self.marks.partition_point(holds).checked_sub(1)?).map(|mark| mark.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retained_size_stays_close_to_the_target() {
        let mut marks = PurgeMarks::new(Vec::new(), Instant::now());
        for index in 1..=1000 {
            marks.note(index, index * 700, Instant::now());
            let gone = marks.leaving(64_000);
            marks.forget(gone);
            let stay = (index - gone.unwrap_or_default()) * 700;
            assert!(stay <= 69_000 && (gone.is_none() || stay >= 64_000), "{stay} bytes after {index}");
            assert!(marks.marks.len() <= 18);
        }
    }

    #[test]
    fn files_of_an_earlier_process_can_be_purged_at_once() {
        let mut marks = PurgeMarks::new(vec![(10, 10_000), (20, 20_000)], Instant::now());
        marks.note(25, 25_000, Instant::now());
        assert_eq!([5_000, 5_001, 15_001].map(|kept| marks.leaving(kept)), [Some(20), Some(10), None]);
    }

    #[test]
    fn idle_log_gets_no_marks_and_becomes_old() {
        let start = Instant::now();
        let hour = Duration::from_hours(1);
        let mut marks = PurgeMarks::new(Vec::new(), start);
        (0..100).for_each(|minute| marks.note(5, 1000, start + Duration::from_mins(minute)));
        assert_eq!(marks.marks.len(), 1);
        assert_eq!([hour / 2, hour].map(|later| marks.older_than(hour, start + later)), [None, Some(5)]);
    }
}
