//! Estimates how many rooms fit into a server's memory. Pure.
//!
//! Only the memory of the whole process is known. It also has the store, and pages that ended rooms have freed. So the
//! estimate divides it by the most rooms that it has held, which grows as rooms arrive without taking more. Small rooms
//! beside large ones would get their places too slowly that way, so the size of the latest rooms counts too.
#![expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the casts saturate")]

/// Rooms may fill this share of the memory that was free without them.
const FULL: f64 = 0.85;
/// Below this share of that, the memory says little about the rooms.
const MEASURABLE: f64 = 0.5;
/// A change by less than this share of the limit is noise.
const NOISE: f64 = 0.01;
/// The size of the latest rooms is trusted for so many times their number.
const TRUST: f64 = 4.0;

/// The memory of the process, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MemoryUse {
    pub(crate) used: f64,
    pub(crate) limit: f64,
}

#[derive(Debug)]
pub(super) struct MemoryEstimate {
    /// The memory that is known not to be the rooms'.
    base: f64,
    /// The memory at its last change.
    level: f64,
    /// The most rooms that have run in `level`.
    held: f64,
    /// The last reading at which no room was starting.
    settled: Rooms,
    /// The last rooms that have arrived between two such readings.
    latest: Rooms,
}

#[derive(Debug, Clone, Copy, Default)]
struct Rooms {
    count: f64,
    bytes: f64,
}

impl Default for MemoryEstimate {
    fn default() -> Self {
        Self { base: f64::INFINITY, level: 0.0, held: 0.0, settled: Rooms::default(), latest: Rooms::default() }
    }
}

impl MemoryEstimate {
    /// Adds a reading. `present` also counts the rooms that are starting.
    pub(super) fn observe(&mut self, MemoryUse { used, limit }: MemoryUse, running: u32, present: u32) {
        self.base = self.base.min(used);
        if (used - self.level).abs() > NOISE * limit {
            if used < self.level {
                self.held = (self.held * (used - self.base) / (self.level - self.base)).floor();
            } else if present > 0 {
                self.held = 0.0;
            } else {
                // Only the rise is not the rooms': the pages that they have freed wait for the next ones.
                self.base = used.min(self.base + used - self.level);
            }
            self.level = used;
        }
        self.held = self.held.max(running.into());
        if present == 0 && self.held < 1.0 {
            self.base = used;
        }
        if present == running {
            let before = std::mem::replace(&mut self.settled, Rooms { count: running.into(), bytes: used });
            if self.settled.count > before.count {
                self.latest = Rooms { count: self.settled.count - before.count, bytes: used - before.bytes };
            }
        }
    }

    /// How many rooms fit; `None` while the memory is far from full.
    pub(super) fn fits(&self, memory: MemoryUse) -> Option<u32> {
        let filled = self.filled(memory);
        let like_latest =
            (self.budget(memory) * (1.0 - filled) / self.latest.bytes.max(1.0)).min(TRUST) * self.latest.count;
        let fits =
            if filled < 1.0 { (self.held / filled).max(self.held + like_latest.max(1.0)) } else { self.held.max(1.0) };
        (filled >= MEASURABLE).then_some(fits as u32)
    }

    /// Whether so many rooms in all are likely to fit. Without a room that has run, nothing is known.
    pub(super) fn has_space_for(&self, memory: MemoryUse, rooms: u32) -> bool {
        let rooms = f64::from(rooms);
        rooms <= self.held || self.filled(memory) * rooms < self.held
    }

    /// Whether the running rooms leave no space. That needs a little more than a full memory, so that a room which was
    /// claimed just below does not go to and fro.
    pub(super) fn is_exhausted(&self, MemoryUse { used, limit }: MemoryUse, running: u32) -> bool {
        f64::from(running) >= self.held.max(1.0) && self.filled(MemoryUse { used: used - NOISE * limit, limit }) >= 1.0
    }

    /// The bytes that rooms may fill.
    fn budget(&self, memory: MemoryUse) -> f64 {
        (FULL * (memory.limit - self.base)).max(1.0)
    }

    fn filled(&self, memory: MemoryUse) -> f64 {
        (memory.used - self.base) / self.budget(memory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many rooms fit into 1,000 MB after each of these pairs of megabytes and rooms.
    fn fits<const N: usize>(readings: [(u32, u32); N]) -> [Option<u32>; N] {
        let mut estimate = MemoryEstimate::default();
        readings.map(|(megabytes, rooms)| {
            let memory = MemoryUse { used: f64::from(megabytes) * 1e6, limit: 1e9 };
            estimate.observe(memory, rooms, rooms);
            estimate.fits(memory)
        })
    }

    #[test]
    fn rooms_may_fill_most_of_the_memory() {
        assert_eq!(
            fits([(0, 0), (400, 40), (501, 50), (845, 84), (860, 85)]),
            [None, None, Some(84), Some(85), Some(85)]
        );
    }

    #[test]
    fn rooms_that_grow_lower_the_capacity() {
        assert_eq!(fits([(0, 0), (501, 50), (800, 50), (900, 48)]), [None, Some(84), Some(54), Some(48)]);
    }

    #[test]
    fn memory_from_before_the_first_room_leaves_the_rest_to_rooms() {
        assert_eq!(fits([(100, 0), (880, 0), (941, 6), (990, 11)]), [None, None, Some(10), Some(11)]);
    }

    #[test]
    fn capacity_grows_as_rooms_arrive_without_taking_memory() {
        assert_eq!(
            fits([(0, 0), (500, 2), (500, 3), (505, 7), (505, 23)]),
            [None, Some(3), Some(7), Some(23), Some(87)]
        );
    }

    #[test]
    fn small_rooms_fill_what_large_ones_leave() {
        let readings = [(0, 0), (750, 10), (751, 11), (755, 15), (771, 31), (835, 95)];
        assert_eq!(fits(readings), [None, Some(11), Some(15), Some(31), Some(95), Some(110)]);
    }

    #[test]
    fn freed_pages_count_for_the_next_rooms() {
        assert_eq!(
            fits([(0, 0), (860, 86), (860, 3), (860, 0), (501, 0)]),
            [None, Some(86), Some(86), Some(86), Some(84)]
        );
    }

    #[test]
    fn server_that_gives_a_room_back_claims_no_other() {
        let mut estimate = MemoryEstimate::default();
        let readings = [(0, 0), (850, 85), (855, 85), (870, 86), (870, 3), (870, 86), (990, 3), (990, 0)];
        let given_back = readings.map(|(megabytes, rooms)| {
            let memory = MemoryUse { used: f64::from(megabytes) * 1e6, limit: 1e9 };
            estimate.observe(memory, rooms, rooms + 1);
            let is_exhausted = estimate.is_exhausted(memory, rooms);
            assert!(!is_exhausted || estimate.fits(memory) == Some(rooms));
            is_exhausted
        });
        assert_eq!(given_back, [false, false, false, true, false, true, true, false]);
    }

    #[test]
    fn empty_server_takes_rooms_after_a_leak() {
        assert_eq!(fits([(0, 0), (900, 1), (900, 0), (950, 0)]), [None, Some(1), Some(1), Some(1)]);
    }

    #[test]
    fn rise_on_an_empty_server_keeps_the_reserve() {
        let readings = [(0, 0), (860, 86), (860, 0), (880, 0), (880, 86)];
        assert_eq!(fits(readings), [None, Some(86), Some(86), Some(86), Some(86)]);
    }
}
