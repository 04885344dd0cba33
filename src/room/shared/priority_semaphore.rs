//! A semaphore whose urgent callers go first.
//!
//! ```text
//! other callers ─ backlog ─┬─ running
//! urgent callers ──────────┘
//! ```
//!
//! Both stages have the same number of permits, and grant them in order of arrival. An urgent caller therefore never
//! waits for more than that number of other permits, and the other callers still advance.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

#[derive(Debug)]
pub(crate) struct PrioritySemaphore {
    backlog: Arc<Semaphore>,
    running: Arc<Semaphore>,
}

/// Returns its permits when it is dropped.
pub(crate) struct PriorityPermit {
    _running: Option<OwnedSemaphorePermit>,
    _backlog: Option<OwnedSemaphorePermit>,
}

impl PrioritySemaphore {
    pub(crate) fn new(permits: usize) -> Self {
        let stage = || Arc::new(Semaphore::new(permits));
        Self { backlog: stage(), running: stage() }
    }

    /// Waits for so many permits. The caller skips the backlog once `urgent` completes.
    pub(crate) async fn acquire(&self, permits: u32, urgent: impl Future<Output = ()>) -> PriorityPermit {
        let backlog = tokio::select! {
            biased;
            () = urgent => None,
            permit = Arc::clone(&self.backlog).acquire_many_owned(permits) => permit.ok(),
        };
        let running = Arc::clone(&self.running).acquire_many_owned(permits).await.ok();
        PriorityPermit { _running: running, _backlog: backlog }
    }

    pub(crate) fn has_backlog(&self) -> bool {
        // The first waiter of a semaphore takes all of its free permits.
        self.backlog.available_permits() == 0
    }
}
