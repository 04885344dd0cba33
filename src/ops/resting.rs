//! Makes room for new connections: the one that has waited longest without a request is ended for them.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The connections for which nothing is being worked out, the one that rests longest first.
#[derive(Debug, Default)]
pub(super) struct Resting {
    connections: Mutex<VecDeque<(u64, CancellationToken)>>,
    next: AtomicU64,
    one_rests: Notify,
}

/// One connection, until it is dropped.
#[derive(Debug)]
pub(super) struct Visit {
    resting: Arc<Resting>,
    number: u64,
    ended: CancellationToken,
}

impl Resting {
    /// A new connection; it rests until its first request.
    pub(super) fn enter(self: &Arc<Self>) -> Arc<Visit> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let visit = Visit { resting: Arc::clone(self), number, ended: CancellationToken::new() };
        visit.rest();
        Arc::new(visit)
    }

    /// Ends the connection that rests longest, as soon as any does.
    pub(super) async fn end_one(&self) {
        loop {
            let longest = self.connections.lock().pop_front();
            match longest {
                Some((_, ended)) => return ended.cancel(),
                None => self.one_rests.notified().await,
            }
        }
    }
}

impl Visit {
    /// Returns once the connection must make room for another one.
    pub(super) async fn ended(&self) {
        self.ended.cancelled().await;
    }

    fn rest(&self) {
        self.resting.connections.lock().push_back((self.number, self.ended.clone()));
        self.resting.one_rests.notify_one();
    }

    fn work(&self) {
        self.resting.connections.lock().retain(|(number, _)| *number != self.number);
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        self.work();
    }
}

/// A request is worked out to its end. After that the connection rests again, even while its answer is not read.
pub(super) async fn work(State(visit): State<Arc<Visit>>, request: Request, next: Next) -> Response {
    visit.work();
    let response = next.run(request).await;
    visit.rest();
    response
}
