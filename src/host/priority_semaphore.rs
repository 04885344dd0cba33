//! A semaphore whose urgent callers go first.
//!
//! ```text
//! other callers ─ backlog ─┬─ running
//! urgent callers ──────────┘
//! ```
//!
//! Both stages grant their permits in order of arrival. An urgent caller therefore never waits for more of the others
//! than the backlog admits, and these still advance.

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
    /// Callers that are not urgent get at most `for_others` of the permits.
    pub(crate) fn new(permits: usize, for_others: usize) -> Self {
        Self { backlog: Arc::new(Semaphore::new(for_others)), running: Arc::new(Semaphore::new(permits)) }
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
