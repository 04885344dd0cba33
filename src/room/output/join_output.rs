//! Marks what `on_join` sends, so that it can be dropped if the hook refuses the player.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::task;

/// One call of `on_join`. All clones share its outcome.
#[derive(Debug, Clone)]
pub(crate) struct JoinAttempt {
    task: Option<task::Id>,
    is_refused: Arc<AtomicBool>,
}

impl JoinAttempt {
    pub(in crate::room) fn begin() -> Self {
        Self { task: task::try_id(), is_refused: Arc::default() }
    }

    /// Whether the caller is the hook: other tasks may send to the room's players meanwhile.
    pub(super) fn is_caller(&self) -> bool {
        self.task == task::try_id()
    }

    pub(in crate::room) fn refuse(&self) {
        self.is_refused.store(true, Ordering::Release);
    }

    pub(in crate::room) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Acquire)
    }
}
