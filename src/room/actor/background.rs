//! What a room waits for while it goes on.

use futures_util::{
    StreamExt,
    future::BoxFuture,
    stream::{FuturesUnordered, select},
};

use super::Done;

type Futures = FuturesUnordered<BoxFuture<'static, Done>>;

#[derive(Default)]
pub(super) struct Background {
    /// Calls to the registry, work of hooks, and connections that may close. They end with the room.
    work: Futures,
    /// The room's requests, which outlive a room that is disposed of.
    pub(super) requests: Futures,
}

impl Background {
    pub(super) fn push(&self, work: BoxFuture<'static, Done>) {
        self.work.push(work);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.work.is_empty() && self.requests.is_empty()
    }

    /// Waits until something is done; `None` if nothing is under way. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<Done> {
        select(&mut self.work, &mut self.requests).next().await
    }
}
