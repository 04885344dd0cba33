//! Threads beside those of the caller's runtime: for work that blocks, and for tasks that nothing else may hold up.
//!
//! A simulation runs a whole cluster on one thread, so that the same seed always gives the same run. On a thread that
//! has called `do_everything_here`, nothing is handed to another one.

use std::{
    any::Any,
    cell::Cell,
    io, thread,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use tokio::{runtime::Runtime, sync::oneshot, task::JoinError};

/// How long a thread waits at its end for work that blocks, such as the lookup of a name.
const LEFTOVERS_MAX: Duration = Duration::from_secs(3);

thread_local! {
    static EVERYTHING_HERE: Cell<bool> = const { Cell::new(false) };
}

/// From now on this thread does itself what it would give to others, and blocks meanwhile. For simulations and tests only.
#[cfg_attr(not(feature = "internals"), allow(unreachable_pub, reason = "only simulations see it from outside"))]
pub fn do_everything_here() {
    EVERYTHING_HERE.set(true);
}

/// Does work that blocks, where it holds up nobody. The error is a panic, or the end of the runtime.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    if EVERYTHING_HERE.get() {
        return Ok(work());
    }
    // All callers share one type of task: see `util::task`.
    let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(move || Box::new(work()));
    tokio::task::spawn_blocking(work).await.map(super::task::restore)
}

/// A thread with a runtime of its own.
#[cfg_attr(not(feature = "raft"), allow(dead_code, reason = "only a Raft node waits for the end of its thread"))]
#[derive(Debug)]
pub(crate) enum OwnThread {
    /// The other half is dropped at the thread's end. Joining it would block a thread of the one that waits.
    Thread(oneshot::Receiver<()>),
    /// In a simulation.
    Task(tokio::task::JoinHandle<()>),
}

impl OwnThread {
    /// Starts a thread that ends with `task`.
    pub(crate) fn start(name: &str, task: impl Future<Output = ()> + Send + 'static) -> io::Result<Self> {
        Self::start_boxed(name, Box::pin(task))
    }

    fn start_boxed(name: &str, task: BoxFuture<'static, ()>) -> io::Result<Self> {
        if EVERYTHING_HERE.get() {
            return Ok(Self::Task(tokio::spawn(task)));
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (ends, ended) = oneshot::channel();
        let run = move || {
            // Dropped last, also by a panic.
            let _ends = ends;
            let runtime = runtime;
            runtime.block_on(task);
            end(runtime);
        };
        thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(Self::Thread(ended))
    }

    /// Returns once it has ended, by itself or by a panic.
    #[cfg(feature = "raft")]
    pub(crate) async fn ended(self) {
        // Why it ended is told elsewhere.
        match self {
            Self::Thread(ended) => drop(ended.await),
            Self::Task(task) => drop(task.await),
        }
    }
}

/// Ends a runtime, and what still blocks in it if that ends soon. A dead name server or disk may hold it up for ever, and
/// with it the end of the process.
fn end(runtime: Runtime) {
    let began = Instant::now();
    runtime.shutdown_timeout(LEFTOVERS_MAX);
    if began.elapsed() >= LEFTOVERS_MAX {
        let thread = thread::current();
        tracing::warn!(thread = thread.name(), "a name server or a disk does not answer: the thread ends without it");
    }
}

#[cfg(all(test, feature = "raft"))]
mod tests {
    use std::sync::mpsc;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_thread_ends_although_a_call_in_it_never_returns() {
        let (_never, answer) = mpsc::channel::<()>();
        let (begins, begun) = oneshot::channel();
        let stuck = move || {
            let _ = begins.send(());
            answer.recv()
        };
        let thread = OwnThread::start("stuck", async move {
            tokio::task::spawn_blocking(stuck);
            let _ = begun.await;
        });
        timeout(Duration::from_mins(1), thread.expect("a thread").ended()).await.expect("it ends");
    }
}
