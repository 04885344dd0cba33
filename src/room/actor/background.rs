//! A room's background futures.

use futures_util::{
    StreamExt,
    future::BoxFuture,
    stream::{FuturesUnordered, select},
};

use super::Done;

type Futures = FuturesUnordered<BoxFuture<'static, Done>>;

#[derive(Default)]
pub(super) struct Background {
    /// Futures that are dropped with the room: registry calls, background work of hooks, and connection watchers.
    work: Futures,
    /// The room's outgoing requests. They keep running after the room is disposed of.
    pub(super) requests: Futures,
}

impl Background {
    pub(super) fn push(&self, work: BoxFuture<'static, Done>) {
        self.work.push(work);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.work.is_empty() && self.requests.is_empty()
    }

    /// Waits for the next future to complete; returns `None` if there are none. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Done> {
        select(&mut self.work, &mut self.requests).next().await
    }
}
