//! Decides how long a hook's messages are held for the next state patch. Pure: time is passed in.
//!
//! The room compares the players' views of the state to detect whether a hook has changed them. After a change,
//! messages wait for the next patch without further comparisons. Without a change, messages are sent at once. Once the
//! CPU budget for comparisons is spent, several hooks share one comparison. An answer to a request triggers an early
//! patch; early patches have a separate budget.

use std::time::Duration;

use tokio::time::Instant;

use crate::{room::StateCheck, util::rate::Budget};

/// Maximum time that messages wait for a state patch before the patch is sent early.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// Time charged to the CPU budget for each node of the state that is compared. About 20 times the real CPU time, so
/// comparisons use about 5% of a core.
const NODE_COST: Duration = Duration::from_nanos(50);
/// The measured duration of a state comparison or patch is multiplied by this factor, then charged to a CPU budget. A
/// slow `view` function can thus use at most a quarter of a core, even if the state is small. The factor is low because
/// the measurement includes time in which the thread was preempted.
const ELAPSED_FACTOR: u32 = 4;
/// How much of the CPU budget for state comparisons may be spent in advance.
const BURST: Duration = Duration::from_millis(50);
/// Minimum time charged to the budget for a patch sent ahead of schedule. Allows 100 such patches per second.
const EARLY_COST: Duration = Duration::from_millis(10);
/// Time charged to the budget for each recipient of a patch sent ahead of schedule. Limits a large room to 1,000 extra
/// messages per second.
const RECEIVER_COST: Duration = Duration::from_millis(1);
const EARLY_BURST: Duration = Duration::from_millis(250);

/// The next action for the queued messages.
#[derive(Debug)]
pub(super) enum Step {
    Compare,
    WaitUntil(Instant),
    Show,
    /// Send the patch, then call [`EventOrder::shown_early`].
    ShowEarly,
}

#[derive(Debug, Default)]
pub(super) struct EventOrder {
    /// The latest time to send the queued messages; `None` if no messages are waiting.
    deadline: Option<Instant>,
    has_changed: bool,
    /// Whether a queued message is the answer to a request.
    has_answer: bool,
    comparisons: Budget,
    early_patches: Budget,
    /// The time charged to the budget for the last state comparison.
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

    /// Resets the state after the queued messages were sent.
    pub(super) fn released(&mut self) {
        self.deadline = None;
        self.has_changed = false;
        self.has_answer = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_state_comparison_delays_the_next_comparison() {
        let mut order = EventOrder::default();
        let now = Instant::now();
        order.compared(now, &StateCheck { has_changed: false, has_new_viewers: false, weight: 1 }, BURST);
        order.released();
        assert!(matches!(order.next_step(now), Step::WaitUntil(_)));
    }
}
