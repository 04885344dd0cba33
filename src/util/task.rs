//! Runs futures side by side. The code for that is compiled once for each type of future, about 100 functions; boxed
//! futures with the same output share one copy.

use std::any::Any;

use futures_util::future::{BoxFuture, FutureExt, JoinAll};
use tokio::{
    task::{JoinError, JoinHandle},
    time::Instant,
};
use tokio_util::task::AbortOnDropHandle;

/// Use this in place of `tokio::spawn`.
pub(crate) fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(task))
}

/// Starts a task that goes on if the returned future is dropped. Its output is boxed too, so all outputs share one copy.
pub(crate) fn spawn_detached<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> + Send + 'static {
    let task = spawn(task.map(erase));
    async move { task.await.map(restore) }
}

/// The same for a task that is aborted if the returned future is dropped.
pub(crate) fn spawn_attached<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> + Send + 'static {
    let task = AbortOnDropHandle::new(spawn(task.map(erase)));
    async move { task.await.map(restore) }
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

/// A branch of `select!` for a timer that may be off: without a time it never returns.
pub(crate) async fn until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}

fn erase<T: Send + 'static>(output: T) -> Box<dyn Any + Send> {
    Box::new(output)
}

/// Takes a task's output out of its box.
pub(super) fn restore<T: 'static>(output: Box<dyn Any + Send>) -> T {
    *output.downcast().unwrap_or_else(|_| unreachable!("it is what the task has returned"))
}
