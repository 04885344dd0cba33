//! Runs blocking work and latency-sensitive tasks outside the caller's worker threads.
//!
//! Simulations run a whole cluster on one thread to be deterministic. After a thread calls `do_everything_here`, this
//! module runs all of its work on that thread.

use std::{
    any::Any,
    cell::Cell,
    io,
    panic::AssertUnwindSafe,
    thread,
    time::{Duration, Instant},
};

use futures_util::{FutureExt, future::BoxFuture};
use tokio::{
    runtime::{Handle, Runtime, RuntimeFlavor},
    sync::oneshot,
    task::JoinError,
};

/// How long a stopping thread waits for blocking work, such as a DNS lookup.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

thread_local! {
    static EVERYTHING_HERE: Cell<bool> = const { Cell::new(false) };
}

/// Makes the current thread run blocking work and background tasks itself. For simulations and tests only.
pub fn do_everything_here() {
    EVERYTHING_HERE.set(true);
}

/// Whether this thread has called [`do_everything_here`].
pub(crate) fn is_everything_here() -> bool {
    EVERYTHING_HERE.get()
}

/// Runs `work` on the blocking thread pool. Fails if `work` panics or the runtime shuts down.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    if EVERYTHING_HERE.get() {
        return Ok(work());
    }
    // Erase the types to reduce code size; see `util::task`.
    let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(move || Box::new(work()));
    tokio::task::spawn_blocking(work).await.map(super::task::restore)
}

/// Polls a task that may block on a new thread, with the caller's runtime. Cancels it when dropped, and returns `None`
/// if it panics. A runtime with one thread polls the task itself, because its time may be paused.
pub(crate) async fn isolated<T: Send + 'static>(name: String, task: BoxFuture<'static, T>) -> io::Result<Option<T>> {
    let runtime = Handle::current();
    if runtime.runtime_flavor() != RuntimeFlavor::MultiThread {
        return Ok(AssertUnwindSafe(task).catch_unwind().await.ok());
    }
    let (mut sender, output) = oneshot::channel();
    let run = async move {
        tokio::select! {
            biased;
            () = sender.closed() => {}
            output = task => drop(sender.send(output)),
        }
    };
    thread::Builder::new().name(name).spawn(move || runtime.block_on(run))?;
    Ok(output.await.ok())
}

/// Drops a large value on the blocking thread pool. Freeing a million rooms takes longer than an election timeout.
pub(crate) async fn drop_elsewhere(value: impl Send + 'static) {
    let _ = blocking(move || drop(value)).await;
}

/// A thread with a runtime of its own.
#[derive(Debug)]
pub(crate) enum OwnThread {
    /// A real thread, which closes this channel when it exits. Unlike `JoinHandle::join`, awaiting the channel does not
    /// block.
    Thread(oneshot::Receiver<()>),
    /// A task that stands in for the thread in a simulation.
    Task(tokio::task::JoinHandle<()>),
}

impl OwnThread {
    /// Runs `task` on a new thread, which exits when the task completes.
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
            // Declared first so that it is dropped last, even during a panic.
            let _ends = ends;
            let runtime = runtime;
            runtime.block_on(task);
            end(runtime);
        };
        thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(Self::Thread(ended))
    }

    /// Waits until the thread exits or panics.
    pub(crate) async fn ended(self) {
        // The cause of the exit is reported elsewhere.
        match self {
            Self::Thread(ended) => drop(ended.await),
            Self::Task(task) => drop(task.await),
        }
    }
}

/// Shuts down a runtime with a timeout. A dead name server or disk could otherwise block process exit forever.
fn end(runtime: Runtime) {
    let began = Instant::now();
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    if began.elapsed() >= SHUTDOWN_TIMEOUT {
        let thread = thread::current();
        tracing::warn!(thread = thread.name(), "the thread exits without waiting for a stuck DNS lookup or disk call");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn thread_exits_despite_a_stuck_blocking_call() {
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
