//! Decides how long a hook's messages wait for the state. Pure: time is passed in.
//!
//! Only a comparison of the views tells whether a hook has changed them. If it has, messages wait for the next patch, and
//! no further comparison is needed. If not, they leave at once. Comparisons have a CPU budget: beyond it, the messages of
//! several hooks share one.

use std::time::Duration;

use tokio::time::Instant;

use crate::room::StateCheck;

/// The longest wait for a patch. After it the patch is sent early.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// What one node of the state takes of the budget: some 20 times its CPU time, so comparisons use about 5% of a core.
const NODE_COST: Duration = Duration::from_nanos(50);
/// Limits views that compute much and return little to a quarter of a core. It is low, since preemption is measured too.
const ELAPSED_FACTOR: u32 = 4;
/// How much of the budget may be spent in advance.
const BURST: Duration = Duration::from_millis(50);

/// What to do about waiting messages.
#[derive(Debug)]
pub(super) enum Step {
    Compare,
    WaitUntil(Instant),
    Show,
}

#[derive(Debug, Default)]
pub(super) struct EventOrder {
    /// Set while messages wait.
    deadline: Option<Instant>,
    has_changed: bool,
    /// The budget is spent up to this time.
    spent_until: Option<Instant>,
}

impl EventOrder {
    pub(super) fn next_step(&mut self, now: Instant) -> Step {
        let deadline = *self.deadline.get_or_insert(now + WAIT_MAX);
        let debt = self.spent_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now + BURST));
        if deadline <= now {
            Step::Show
        } else if self.has_changed {
            Step::WaitUntil(deadline)
        } else if debt.is_zero() {
            Step::Compare
        } else {
            Step::WaitUntil(deadline.min(now + debt))
        }
    }

    pub(super) fn compared(&mut self, now: Instant, check: &StateCheck, elapsed: Duration) {
        let cost = NODE_COST * u32::try_from(check.weight).unwrap_or(u32::MAX);
        self.spent_until = Some(self.spent_until.unwrap_or(now).max(now) + cost.max(elapsed * ELAPSED_FACTOR));
        self.has_changed = check.has_changed;
    }

    /// No messages wait any more.
    pub(super) fn released(&mut self) {
        (self.deadline, self.has_changed) = (None, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_view_is_not_compared_for_every_message_however_small_it_is() {
        let (mut order, now) = (EventOrder::default(), Instant::now());
        order.compared(now, &StateCheck { has_changed: false, has_new_viewers: false, weight: 1 }, BURST);
        order.released();
        assert!(matches!(order.next_step(now), Step::WaitUntil(_)));
    }
}
