//! The outcome of a call, for a frame loop or for any executor.

use std::{
    fmt,
    pin::Pin,
    task::{Context, Poll, Waker},
};

use futures_util::{
    FutureExt,
    future::{Fuse, FusedFuture},
};

/// A call that is under way. Ask for its outcome in each frame, or await it on any executor.
///
/// The call goes on without either, also if this is dropped.
pub struct Pending<T>(Fuse<Pin<Box<dyn Future<Output = T> + Send + Sync>>>);

impl<T> Pending<T> {
    pub(super) fn new(outcome: impl Future<Output = T> + Send + Sync + 'static) -> Self {
        // Inside a Tokio task, a channel would otherwise pretend to be empty once the task's budget is used up.
        let outcome: Pin<Box<dyn Future<Output = T> + Send + Sync>> = Box::pin(tokio::task::unconstrained(outcome));
        Self(outcome.fuse())
    }

    /// Returns the outcome if the call has ended, and only once. Never blocks.
    pub fn take(&mut self) -> Option<T> {
        let Poll::Ready(outcome) = self.poll_unpin(&mut Context::from_waker(Waker::noop())) else { return None };
        Some(outcome)
    }
}

impl<T> Future for Pending<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        self.0.poll_unpin(context)
    }
}

impl<T> fmt::Debug for Pending<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").field("is_taken", &self.0.is_terminated()).finish()
    }
}
