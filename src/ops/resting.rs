//! Tracks idle connections, so that the one idle longest can be evicted for a new connection.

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

/// Connections without a request in progress, ordered from longest idle to shortest.
#[derive(Debug, Default)]
pub(super) struct IdleConnections {
    connections: Mutex<VecDeque<(u64, CancellationToken)>>,
    next: AtomicU64,
    became_idle: Notify,
}

/// Tracks one connection. Unregisters it on drop.
#[derive(Debug)]
pub(super) struct TrackedConnection {
    resting: Arc<IdleConnections>,
    number: u64,
    ended: CancellationToken,
}

impl IdleConnections {
    /// Registers a new connection, which is idle until its first request.
    pub(super) fn enter(self: &Arc<Self>) -> Arc<TrackedConnection> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let visit = TrackedConnection { resting: Arc::clone(self), number, ended: CancellationToken::new() };
        visit.rest();
        Arc::new(visit)
    }

    /// Evicts the connection that has been idle longest. Waits if none is idle.
    pub(super) async fn evict_one(&self) {
        loop {
            let longest = self.connections.lock().pop_front();
            match longest {
                Some((_, ended)) => return ended.cancel(),
                None => self.became_idle.notified().await,
            }
        }
    }
}

impl TrackedConnection {
    /// Completes when the connection is evicted.
    pub(super) async fn ended(&self) {
        self.ended.cancelled().await;
    }

    fn rest(&self) {
        self.resting.connections.lock().push_back((self.number, self.ended.clone()));
        self.resting.became_idle.notify_one();
    }

    fn work(&self) {
        self.resting.connections.lock().retain(|(number, _)| *number != self.number);
    }
}

impl Drop for TrackedConnection {
    fn drop(&mut self) {
        self.work();
    }
}

/// Middleware that marks the connection busy while a handler runs. Afterwards the connection is idle, even if the
/// client has not read the response.
pub(super) async fn work(State(visit): State<Arc<TrackedConnection>>, request: Request, next: Next) -> Response {
    visit.work();
    let response = next.run(request).await;
    visit.rest();
    response
}
