//! Decides when the allocator must release the pages that it keeps for later. Pure.
//!
//! They count as used, so a server that was full once would stay full. Releasing them holds the allocator's locks for
//! up to 90 ms a GB, so that happens only while the memory limits the rooms.

use std::time::Duration;

use tokio::time::Instant;

/// The least time between two trims.
const PAUSE: Duration = Duration::from_secs(10);
/// The same on a server that stays full, and after a trim that has released little.
const LONG_PAUSE: Duration = Duration::from_mins(1);
/// Little is less than the limit divided by this.
const LITTLE_DIVISOR: u64 = 20;

#[derive(Debug)]
pub(super) struct Trimmer {
    /// The most rooms since the last trim.
    most_rooms: u32,
    trimmed_at: Instant,
    /// Whether the rooms that ended before the last trim had held little, as beside large shared data.
    was_in_vain: bool,
}

impl Trimmer {
    pub(super) fn new(now: Instant) -> Self {
        Self { most_rooms: 0, trimmed_at: now, was_in_vain: false }
    }

    pub(super) fn count(&mut self, rooms: u32) {
        self.most_rooms = self.most_rooms.max(rooms);
    }

    /// `fits` is how many rooms fit into the memory; `None` if that is far from full, or ignored.
    pub(super) fn is_due(&self, rooms: u32, fits: Option<u32>, now: Instant) -> bool {
        let Some(fits) = fits else { return false };
        let is_needed = rooms >= fits || 2 * rooms < self.most_rooms;
        let pause = if self.have_rooms_ended(rooms) && !self.was_in_vain { PAUSE } else { LONG_PAUSE };
        is_needed && now >= self.trimmed_at + pause
    }

    /// Records a trim. `released` and `limit` are bytes.
    pub(super) fn finish(&mut self, rooms: u32, released: u64, limit: u64, now: Instant) {
        let was_in_vain = self.have_rooms_ended(rooms) && released < limit / LITTLE_DIVISOR;
        *self = Self { most_rooms: rooms, trimmed_at: now, was_in_vain };
    }

    /// Whether more than a tenth have.
    fn have_rooms_ended(&self, rooms: u32) -> bool {
        10 * rooms < 9 * self.most_rooms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds of the trims in three minutes, if ten rooms fit and each trim releases so many of 100 bytes.
    fn trims(rooms_at: fn(u32) -> u32, released: u64) -> Vec<u32> {
        let began = Instant::now();
        let mut trimmer = Trimmer::new(began);
        let trims_at = |second: &u32| {
            let now = began + Duration::from_secs((*second).into());
            let rooms = rooms_at(*second);
            trimmer.count(rooms);
            let is_due = trimmer.is_due(rooms, Some(10), now);
            if is_due {
                trimmer.finish(rooms, released, 100, now);
            }
            is_due
        };
        (0..180).filter(trims_at).collect()
    }

    #[test]
    fn full_server_trims_once_a_minute_and_when_half_of_its_rooms_have_ended() {
        assert_eq!(trims(|second| if second < 130 { 10 } else { 4 }, 0), [60, 120, 130]);
    }

    #[test]
    fn rooms_that_come_and_go_cause_no_trim() {
        assert!(trims(|second| 5 + second % 5, 50).is_empty());
    }

    #[test]
    fn server_that_is_full_with_fewer_rooms_does_not_wait_a_minute() {
        assert_eq!(trims(|second| if second < 70 { 15 } else { 10 }, 30), [60, 70, 130]);
    }

    #[test]
    fn trims_are_ten_seconds_apart_and_a_minute_if_they_release_little() {
        assert_eq!(trims(|second| second % 2, 50)[..3], [10, 20, 30]);
        assert_eq!(trims(|second| second % 2, 4), [10, 70, 130]);
    }
}
