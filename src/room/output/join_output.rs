//! Tags the messages sent by `on_join`, so that they can be dropped if the hook refuses the player.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::task;

/// Tracks whether one call of `on_join` refused its player. All clones share the outcome.
#[derive(Debug, Clone)]
pub(crate) struct JoinAttempt {
    task: Option<task::Id>,
    is_refused: Arc<AtomicBool>,
}

impl JoinAttempt {
    pub(crate) fn begin() -> Self {
        Self { task: task::try_id(), is_refused: Arc::default() }
    }

    /// Whether the current task is the one running `on_join`. Other tasks may send to the room's players concurrently.
    pub(super) fn is_caller(&self) -> bool {
        self.task == task::try_id()
    }

    pub(crate) fn refuse(&self) {
        self.is_refused.store(true, Ordering::Release);
    }

    pub(in crate::room) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Acquire)
    }
}
