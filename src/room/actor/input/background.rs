//! A room's background futures.

use futures_util::{
    StreamExt,
    future::BoxFuture,
    stream::{FuturesUnordered, select},
};

use super::command::Done;
use crate::room::actor::{RunningWork, SentRequests};

type Futures = FuturesUnordered<BoxFuture<'static, Done>>;

pub(crate) struct Background {
    /// Futures that are dropped with the room: registry calls and connection watchers.
    work: Futures,
    pub(crate) requests: SentRequests,
    pub(crate) of_hooks: RunningWork,
}

impl Background {
    pub(crate) fn new(requests: SentRequests, of_hooks: RunningWork) -> Self {
        Self { work: Futures::new(), requests, of_hooks }
    }

    pub(crate) fn push(&self, work: BoxFuture<'static, Done>) {
        self.work.push(work);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.work.is_empty() && self.requests.open.is_empty() && self.of_hooks.is_empty()
    }

    /// Waits for the next future to complete; returns `None` if there are none. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Done> {
        let mut others = select(&mut self.work, &mut self.requests.open);
        tokio::select! {
            biased;
            Some(done) = others.next() => Some(done),
            Some(output) = self.of_hooks.next(), if !self.of_hooks.is_empty() => Some(Done::Worked(output)),
            else => None,
        }
    }

    /// Like [`next`](Self::next), but leaves requests and the work of hooks alone.
    pub(crate) async fn next_internal(&mut self) -> Option<Done> {
        self.work.next().await
    }
}
