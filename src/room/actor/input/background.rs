//! A room's background futures.

use futures_util::{
    StreamExt,
    future::BoxFuture,
    stream::{FuturesUnordered, select},
};

use super::command::Done;
use crate::room::actor::RunningWork;

type Futures = FuturesUnordered<BoxFuture<'static, Done>>;

pub(in crate::room::actor) struct Background {
    /// Futures that are dropped with the room: registry calls and connection watchers.
    work: Futures,
    /// The room's outgoing requests. They keep running after the room is disposed of.
    pub(in crate::room::actor) requests: Futures,
    pub(in crate::room::actor) of_hooks: RunningWork,
}

impl Background {
    pub(in crate::room::actor) fn new(of_hooks: RunningWork) -> Self {
        Self { work: Futures::new(), requests: Futures::new(), of_hooks }
    }

    pub(in crate::room::actor) fn push(&self, work: BoxFuture<'static, Done>) {
        self.work.push(work);
    }

    pub(in crate::room::actor) fn is_empty(&self) -> bool {
        self.work.is_empty() && self.requests.is_empty() && self.of_hooks.is_empty()
    }

    /// Waits for the next future to complete; returns `None` if there are none. Cancel-safe.
    pub(in crate::room::actor) async fn next(&mut self) -> Option<Done> {
        let mut others = select(&mut self.work, &mut self.requests);
        tokio::select! {
            biased;
            Some(done) = others.next() => Some(done),
            Some(output) = self.of_hooks.next(), if !self.of_hooks.is_empty() => Some(Done::Worked(output)),
            else => None,
        }
    }

    /// Like [`next`](Self::next), but leaves requests and the work of hooks alone.
    pub(in crate::room::actor) async fn next_internal(&mut self) -> Option<Done> {
        self.work.next().await
    }
}
