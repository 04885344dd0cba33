//! Keeps the last places of a cluster for the addresses that have few rooms.

use crate::model::ServerRegistration;

/// How many rooms the online servers can run, and how many more they can take.
#[derive(Debug, Clone, Copy)]
pub(super) struct Places {
    all: usize,
    free: usize,
}

impl Places {
    pub(super) fn of(servers: &[ServerRegistration]) -> Self {
        let sum = |count: fn(&ServerRegistration) -> u32| {
            servers.iter().fold(0, |sum: usize, server| sum.saturating_add(count(server) as usize))
        };
        Self {
            all: sum(|server| server.capacity),
            free: sum(|server| server.capacity.saturating_sub(server.room_count)),
        }
    }

    /// Whether an address with so many rooms stays clear of the limit even if these counts are somewhat old.
    pub(super) fn are_ample_for(self, rooms: usize) -> bool {
        rooms < self.free / 2
    }

    /// How many further rooms an address with `rooms` may create; `None` if the cluster's capacity is limit enough.
    ///
    /// A tenth of the places is kept back while other addresses want rooms, and otherwise a hundredth. An address gets
    /// one of those only if it has fewer rooms than are free.
    pub(super) fn left_for(self, rooms: usize, others_want_rooms: bool) -> Option<usize> {
        let kept = self.all / if others_want_rooms { 10 } else { 100 };
        let left = self.free.saturating_sub(kept).max(self.free.saturating_sub(rooms).div_ceil(2));
        (left < self.free).then_some(left)
    }
}
