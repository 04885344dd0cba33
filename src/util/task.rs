//! Wrappers that reduce the code size of spawning and joining futures. Functions such as `tokio::spawn` generate about
//! 100 functions per future type. Boxing lets all futures with the same output type share that code.

use std::any::Any;

use futures_util::future::{self, BoxFuture, FutureExt};
use tokio::{
    task::{JoinError, JoinHandle},
    time::Instant,
};
use tokio_util::task::AbortOnDropHandle;

type Erased = Box<dyn Any + Send>;

/// Spawns a task like `tokio::spawn`, but boxes it to reduce code size.
pub(crate) fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(task))
}

/// Spawns a task that keeps running if the returned future is dropped. Also boxes the output to reduce code size.
pub(crate) fn spawn_detached<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> + Send + 'static {
    let task = spawn(task.map(erase));
    async move { task.await.map(restore) }
}

/// Like [`spawn_detached`], but aborts the task if the returned future is dropped.
pub(crate) fn spawn_attached<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> + Send + 'static {
    let task = AbortOnDropHandle::new(spawn(task.map(erase)));
    async move { task.await.map(restore) }
}

/// Boxes a future before it is spawned on a runtime handle, `TaskTracker` or `JoinSet`.
pub(crate) fn boxed<T>(task: impl Future<Output = T> + Send + 'static) -> BoxFuture<'static, T> {
    Box::pin(task)
}

/// Replaces `futures_util`'s `join_all`, with one instantiation for all output types.
pub(crate) fn join_all<'a, T: Send + 'static>(
    futures: impl IntoIterator<Item: Future<Output = T> + Send + 'a>,
) -> BoxFuture<'a, Vec<T>> {
    let mut all: Vec<BoxFuture<'a, Erased>> = Vec::new();
    for future in futures {
        all.push(Box::pin(async move { erase(future.await) }));
    }
    let all = future::join_all(all);
    Box::pin(async move { restore_all(all.await) })
}

/// Like [`join_all`], but returns at the first error.
pub(crate) fn try_join_all<'a, T: Send + 'static, E: Send + 'a>(
    futures: impl IntoIterator<Item: Future<Output = Result<T, E>> + Send + 'a>,
) -> BoxFuture<'a, Result<Vec<T>, E>> {
    let mut all: Vec<BoxFuture<'a, Result<Erased, E>>> = Vec::new();
    for future in futures {
        all.push(Box::pin(async move { future.await.map(erase) }));
    }
    let all = future::try_join_all(all);
    Box::pin(async move { all.await.map(restore_all) })
}

/// Sleeps until `time`, or forever if it is `None`. Useful for an optional timer in `select!`.
pub(crate) async fn until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}

fn erase<T: Send + 'static>(output: T) -> Erased {
    Box::new(output)
}

/// Downcasts a type-erased task output.
pub(super) fn restore<T: 'static>(output: Erased) -> T {
    *output.downcast().unwrap_or_else(|_| unreachable!("the task returned this type"))
}

fn restore_all<T: 'static>(outputs: Vec<Erased>) -> Vec<T> {
    let mut all = Vec::with_capacity(outputs.len());
    for output in outputs {
        all.push(restore(output));
    }
    all
}
