//! A set of request ids. Ids are sequential, so the set is one range unless requests are reordered.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// A set of request ids, stored as sorted half-open ranges that neither overlap nor touch.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IdSet(Vec<(u64, u64)>);

impl IdSet {
    /// Whether the set contains `id`. Always true for `u64::MAX`, which no half-open range can store.
    pub(super) fn contains(&self, id: u64) -> bool {
        id == u64::MAX || self.ranges().any(|range| range.contains(&id))
    }

    /// Whether `id` is adjacent to an existing range, so that inserting it adds no new range.
    pub(super) fn adjoins(&self, id: u64) -> bool {
        self.ranges().any(|range| range.end == id || range.start.checked_sub(1) == Some(id))
    }

    pub(super) fn insert(&mut self, ids: Range<u64>) {
        if ids.is_empty() {
            return;
        }
        let first = self.0.partition_point(|(_, end)| *end < ids.start);
        let after = self.0.partition_point(|(start, _)| *start <= ids.end).max(first);
        let merge = |(start, end): (u64, u64), other: &(u64, u64)| (start.min(other.0), end.max(other.1));
        let merged = self.0[first..after].iter().fold((ids.start, ids.end), merge);
        self.0.splice(first..after, [merged]);
    }

    pub(super) fn fill_lowest_gap(&mut self) {
        if let [(_, start), (end, _), ..] = self.0[..] {
            self.insert(start..end);
        }
    }

    pub(super) fn ranges(&self) -> impl DoubleEndedIterator<Item = Range<u64>> + ExactSizeIterator {
        self.0.iter().map(|(start, end)| *start..*end)
    }

    /// One more than the highest id.
    pub(super) fn end(&self) -> u64 {
        self.0.last().map_or(0, |(_, end)| *end)
    }
}
