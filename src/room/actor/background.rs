//! A room's background futures.

use futures_util::{
    StreamExt,
    future::BoxFuture,
    stream::{FuturesUnordered, select},
};

use super::{Done, RunningWork};

type Futures = FuturesUnordered<BoxFuture<'static, Done>>;

pub(super) struct Background {
    /// Futures that are dropped with the room: registry calls and connection watchers.
    work: Futures,
    /// The room's outgoing requests. They keep running after the room is disposed of.
    pub(super) requests: Futures,
    pub(super) of_hooks: RunningWork,
}

impl Background {
    pub(super) fn new(of_hooks: RunningWork) -> Self {
        Self { work: Futures::new(), requests: Futures::new(), of_hooks }
    }

    pub(super) fn push(&self, work: BoxFuture<'static, Done>) {
        self.work.push(work);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.work.is_empty() && self.requests.is_empty() && self.of_hooks.is_empty()
    }

    /// Waits for the next future to complete; returns `None` if there are none. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Done> {
        let mut others = select(&mut self.work, &mut self.requests);
        tokio::select! {
            biased;
            Some(done) = others.next() => Some(done),
            Some(output) = self.of_hooks.next(), if !self.of_hooks.is_empty() => Some(Done::Worked(output)),
            else => None,
        }
    }

    /// Like [`next`](Self::next), but leaves requests and the work of hooks alone.
    pub(super) async fn next_internal(&mut self) -> Option<Done> {
        self.work.next().await
    }
}
