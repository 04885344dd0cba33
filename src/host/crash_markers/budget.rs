//! Limits the cost of crash markers, so that a failover does not overload the remaining servers.

use std::time::Duration;

use tokio::time::Instant;

/// Marked polls per second, which take about a fifth of a core.
const POLLS_MAX: u32 = 20_000;
/// One room loses its marker for this many further polls. A busy room is the likeliest to be hit.
const POLLS_PER_ROOM: u32 = 100;

/// Counts the marked polls of the current second.
#[derive(Debug, Default)]
pub(super) struct Budget {
    since: Option<Instant>,
    polls: u32,
}

impl Budget {
    /// Counts a poll. Returns `false` if its room should give up its marker.
    pub(super) fn admit(&mut self, now: Instant) -> bool {
        if self.since.is_none_or(|since| now - since >= Duration::from_secs(1)) {
            *self = Self { since: Some(now), polls: 0 };
        }
        self.polls = self.polls.wrapping_add(1);
        self.polls <= POLLS_MAX || !self.polls.is_multiple_of(POLLS_PER_ROOM)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_excess_polls_cost_markers() {
        let mut budget = Budget::default();
        let start = Instant::now();
        let mut lost =
            |second, polls| (0..polls).filter(|_| !budget.admit(start + Duration::from_secs(second))).count();
        assert_eq!([lost(0, POLLS_MAX + 1_000), lost(1, POLLS_MAX)], [10, 0]);
    }
}
