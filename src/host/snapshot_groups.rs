//! Lets small rooms take their periodic snapshots together, so that they share a wake-up and a commit.

use std::{
    f64::consts::GOLDEN_RATIO,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use tokio::time::Instant;

use crate::util::phase::next_in_phase;

const GROUP_SIZE: u32 = 16;
/// A group of larger snapshots would delay other rooms' hooks and writes.
const GROUPED_BYTES_MAX: usize = 4 * 1024;

#[derive(Debug)]
pub(crate) struct SnapshotGroups {
    origin: Instant,
    joined: AtomicU32,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct SnapshotGroup(u32);

impl SnapshotGroups {
    pub(crate) fn new(origin: Instant) -> Self {
        Self { origin, joined: AtomicU32::new(0) }
    }

    /// Returns the group of a room whose snapshot has this size. A small room stays in its `current` one.
    pub(crate) fn assign(&self, current: Option<SnapshotGroup>, bytes: usize) -> Option<SnapshotGroup> {
        let join = || SnapshotGroup(self.joined.fetch_add(1, Ordering::Relaxed) / GROUP_SIZE);
        (bytes <= GROUPED_BYTES_MAX).then(|| current.unwrap_or_else(join))
    }

    /// Returns the group's time within `period` after `now`.
    pub(crate) fn next(&self, group: SnapshotGroup, period: Duration, now: Instant) -> Instant {
        // Multiples of the golden ratio spread any number of groups evenly.
        let offset = period.mul_f64((f64::from(group.0) * GOLDEN_RATIO).fract());
        next_in_phase(self.origin, period, offset, now)
    }
}
