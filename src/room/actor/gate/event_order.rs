//! Decides how long a hook's messages wait for the state. Pure: time is passed in.
//!
//! Only a comparison of the views tells whether a hook has changed them. If it has, messages wait for the next patch, and
//! no further comparison is needed. If not, they leave at once. Comparisons have a CPU budget: beyond it, the messages of
//! several hooks share one. The answer to a request brings the patch forward, within a budget of its own.

use std::time::Duration;

use tokio::time::Instant;

use crate::{room::StateCheck, util::rate::Budget};

/// The longest wait for a patch. After it the patch is sent early.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// What one node of the state takes of the budget: some 20 times its CPU time, so comparisons use about 5% of a core.
const NODE_COST: Duration = Duration::from_nanos(50);
/// Limits views that compute much and return little to a quarter of a core. It is low, since preemption is measured too.
const ELAPSED_FACTOR: u32 = 4;
/// How much of the budget may be spent in advance.
const BURST: Duration = Duration::from_millis(50);
/// What an early patch takes of its budget at least: there are 100 a second at most, whatever clients do.
const EARLY_COST: Duration = Duration::from_millis(10);
/// What it takes for each receiver, so that a large room sends 1,000 more messages a second at most.
const RECEIVER_COST: Duration = Duration::from_millis(1);
const EARLY_BURST: Duration = Duration::from_millis(250);

/// What to do about waiting messages.
#[derive(Debug)]
pub(super) enum Step {
    Compare,
    WaitUntil(Instant),
    Show,
    /// Show, and call [`EventOrder::shown_early`].
    ShowEarly,
}

#[derive(Debug, Default)]
pub(super) struct EventOrder {
    /// Set while messages wait.
    deadline: Option<Instant>,
    has_changed: bool,
    /// Whether one of them answers a request.
    has_answer: bool,
    comparisons: Budget,
    early_patches: Budget,
    /// The cost of the last comparison.
    view_cost: Duration,
}

impl EventOrder {
    pub(super) fn next_step(&mut self, now: Instant) -> Step {
        let deadline = *self.deadline.get_or_insert(now + WAIT_MAX);
        let (debt, step) = match (self.has_changed, self.has_answer) {
            _ if deadline <= now => return Step::Show,
            (false, _) => (self.comparisons.debt(now, BURST), Step::Compare),
            (true, true) => (self.early_patches.debt(now, EARLY_BURST), Step::ShowEarly),
            (true, false) => return Step::WaitUntil(deadline),
        };
        if debt.is_zero() { step } else { Step::WaitUntil(deadline.min(now + debt)) }
    }

    pub(super) fn answered(&mut self) {
        self.has_answer = true;
    }

    pub(super) fn compared(&mut self, now: Instant, check: &StateCheck, elapsed: Duration) {
        let cost = NODE_COST * u32::try_from(check.weight).unwrap_or(u32::MAX);
        self.view_cost = cost.max(elapsed * ELAPSED_FACTOR);
        self.comparisons.spend(now, self.view_cost);
        self.has_changed = check.has_changed;
    }

    pub(super) fn shown_early(&mut self, now: Instant, receivers: usize, elapsed: Duration) {
        let sending = RECEIVER_COST * u32::try_from(receivers).unwrap_or(u32::MAX);
        self.early_patches.spend(now, EARLY_COST.max(sending).max(self.view_cost).max(elapsed * ELAPSED_FACTOR));
    }

    /// No messages wait any more.
    pub(super) fn released(&mut self) {
        (self.deadline, self.has_changed, self.has_answer) = (None, false, false);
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
