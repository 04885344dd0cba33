//! Finds the purge index that retains a given number of log bytes.
//!
//! openraft retains a fixed number of entries for lagging peers, regardless of their size. To limit the size, this
//! module periodically records a *mark*: the last index and the total bytes written. The error is a small fraction of
//! the retained size.

use std::collections::VecDeque;

/// Number of samples ([`Mark`]s) taken across the retained part of the log.
const MARKS: u64 = 64;

/// A sample of the log's growth: its last index and the total bytes written.
#[derive(Debug, Clone, Copy)]
struct Mark {
    index: u64,
    written: u64,
}

/// Samples the log's growth, to find how many entries can be purged.
#[derive(Debug)]
pub(in crate::raft) struct PurgeMarks {
    kept: u64,
    marks: VecDeque<Mark>,
}

impl PurgeMarks {
    /// Starts with no samples. `kept` is the number of log bytes to retain.
    pub(in crate::raft) fn new(kept: u64) -> Self {
        Self { kept, marks: VecDeque::new() }
    }

    /// Changes how many bytes the log keeps.
    pub(in crate::raft) fn keep(&mut self, kept: u64) {
        self.kept = kept;
    }

    /// Records the last log index and the total bytes written. Returns an index up to which the log can be purged while
    /// retaining at least `kept` bytes.
    pub(in crate::raft) fn note(&mut self, index: u64, written: u64) -> Option<u64> {
        let due = |last: &Mark| written.saturating_sub(last.written) > self.kept / MARKS;
        if self.marks.back().is_none_or(due) {
            self.marks.push_back(Mark { index, written });
        }
        let is_behind = |mark: &Mark| written.saturating_sub(mark.written) >= self.kept;
        while self.marks.get(1).is_some_and(is_behind) {
            self.marks.pop_front();
        }
        self.marks.front().filter(|mark| is_behind(mark)).map(|mark| mark.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_purged_below_the_retention_size() {
        let mut marks = PurgeMarks::new(640);
        assert_eq!(marks.note(1, 100), None);
        assert_eq!(marks.note(2, 739), None);
        assert_eq!(marks.note(3, 740), Some(1));
    }

    #[test]
    fn retained_size_stays_close_to_the_target() {
        let mut marks = PurgeMarks::new(640);
        for index in 1..=1000 {
            let gone = marks.note(index, index * 7).unwrap_or_default();
            let stay = (index - gone) * 7;
            assert!(index * 7 < 647 || (640..=664).contains(&stay), "{stay} bytes after {index}");
            assert!(marks.marks.len() <= 66);
        }
    }

    #[test]
    fn no_samples_are_added_while_the_log_is_idle() {
        let mut marks = PurgeMarks::new(640);
        for _ in 0..1000 {
            marks.note(5, 1000);
        }
        assert_eq!(marks.marks.len(), 1);
    }
}
