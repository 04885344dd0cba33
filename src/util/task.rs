//! Runs futures side by side. The code for that is compiled once for each type of future, about 100 functions; boxed
//! futures with the same output share one copy.

use futures_util::future::{BoxFuture, JoinAll};
use tokio::task::JoinHandle;

/// Use this in place of `tokio::spawn`.
pub(crate) fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(task))
}

/// For the `spawn` of a runtime, a tracker or a set.
pub(crate) fn boxed<T>(task: impl Future<Output = T> + Send + 'static) -> BoxFuture<'static, T> {
    Box::pin(task)
}

/// Use this in place of the function of `futures_util`.
pub(crate) fn join_all<'a, F: Future + Send + 'a>(
    futures: impl IntoIterator<Item = F>,
) -> JoinAll<BoxFuture<'a, F::Output>> {
    let mut all: Vec<BoxFuture<'a, F::Output>> = Vec::new();
    for future in futures {
        all.push(Box::pin(future));
    }
    futures_util::future::join_all(all)
}
