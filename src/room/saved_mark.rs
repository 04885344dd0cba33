//! Whether a stop would lose nothing of a room.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// Set while a room is saved for a stop, and no hook has run since. Not a `watch`, since each hook clears it.
#[derive(Debug, Default)]
pub(crate) struct SavedMark {
    is_set: AtomicBool,
    was_set: Notify,
}

impl SavedMark {
    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }

    pub(crate) fn set(&self) {
        self.is_set.store(true, Ordering::Release);
        self.was_set.notify_waiters();
    }

    pub(crate) fn clear(&self) {
        self.is_set.store(false, Ordering::Release);
    }

    pub(crate) async fn wait(&self) {
        let was_set = self.was_set.notified();
        if !self.is_set() {
            was_set.await;
        }
    }
}
