//! Collects socket writes into a batch until the thread is idle.
//!
//! The system call dominates the cost of a message. Messages are therefore buffered per socket, and flushed after all
//! ready tasks have run. An idle server flushes at once; a busy one makes fewer calls. Each thread has its own batch,
//! to spread the writes over all threads.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::task::{self, yield_now};

use crate::util::task::spawn;

/// Maximum age of a batch on a busy thread. A running hook can delay the flush further.
const WAIT_MAX: Duration = Duration::from_millis(4);
/// If this many sockets join a batch while its writer task yields once, the thread counts as busy. Returning from a
/// yield does not prove that the thread is idle: Tokio resumes the writer after about 60 other tasks.
const BUSY_SOCKETS: usize = 32;

thread_local! {
    static BATCH: Arc<Batch> = Arc::default();
}

/// A socket with buffered messages.
pub(crate) trait Flush: Send + Sync {
    /// Writes the buffered messages without blocking.
    fn flush(&self);
}

#[derive(Default)]
pub(crate) struct Batch(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    sockets: Vec<Arc<dyn Flush>>,
    /// When the first socket was added.
    since: Option<Instant>,
    has_writer: bool,
}

/// Schedules a flush of the socket. If the caller is not in a Tokio task, flushes at once, because a scheduled flush
/// might never run after `block_on` returns.
pub(crate) fn add(socket: Arc<dyn Flush>) {
    let Some(batch) = task::try_id().and_then(|_| BATCH.try_with(Arc::clone).ok()) else { return socket.flush() };
    let mut waiting = batch.0.lock();
    waiting.sockets.push(socket);
    waiting.since.get_or_insert_with(Instant::now);
    let had_writer = std::mem::replace(&mut waiting.has_writer, true);
    drop(waiting);
    if !had_writer {
        spawn(Writer(batch).run());
    }
}

/// Flushes the sockets that `send` fills as soon as it returns, for output that no more is likely to follow. That saves
/// the writer task. If there is one already, the thread is busy, and the sockets join its batch.
pub(crate) fn write_after<T>(send: impl FnOnce() -> T) -> T {
    let batch = of_this_thread();
    let had_writer = std::mem::replace(&mut batch.0.lock().has_writer, true);
    let _writer = (!had_writer).then(|| Writer(batch));
    send()
}

/// Flushes this thread's batched socket writes. Call before a potentially slow operation.
pub(crate) fn write() {
    BATCH.with(|batch| batch.write());
}

/// Writes this thread's batch if it is older than `WAIT_MAX`.
pub(crate) fn write_if_due() {
    BATCH.with(|batch| {
        if batch.is_due() {
            batch.write();
        }
    });
}

/// Returns this thread's batch, so that another thread can flush it while this one is blocked.
pub(crate) fn of_this_thread() -> Arc<Batch> {
    BATCH.with(Arc::clone)
}

impl Batch {
    fn len(&self) -> usize {
        self.0.lock().sockets.len()
    }

    fn is_due(&self) -> bool {
        self.0.lock().since.is_some_and(|since| since.elapsed() >= WAIT_MAX)
    }

    pub(crate) fn write(&self) {
        let sockets = {
            let mut waiting = self.0.lock();
            waiting.since = None;
            std::mem::take(&mut waiting.sockets)
        };
        for socket in sockets {
            socket.flush();
        }
    }
}

/// Writes a batch on drop, so that the batch is flushed even if the runtime shuts down.
struct Writer(Arc<Batch>);

impl Writer {
    async fn run(self) {
        // Yield twice: after one yield, this task would run before the tasks whose sockets just became readable.
        let mut yields = 2;
        // Stop waiting if Tokio has moved this task to another thread. Each thread flushes only its own batch before a
        // slow hook, so a hook on the new thread could delay this batch.
        while yields > 0 && BATCH.with(|batch| Arc::ptr_eq(batch, &self.0)) {
            let before = self.0.len();
            yield_now().await;
            if self.0.len() < before + BUSY_SOCKETS || self.0.is_due() {
                yields -= 1;
            }
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.0.0.lock().has_writer = false;
        self.0.write();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// A mock socket that counts its flushes.
    #[derive(Default)]
    struct Socket(AtomicUsize);

    impl Flush for Socket {
        fn flush(&self) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    impl Socket {
        fn added() -> Arc<Self> {
            let socket = Arc::<Self>::default();
            add(Arc::<Self>::clone(&socket));
            socket
        }

        fn writes(&self) -> usize {
            self.0.load(Ordering::Relaxed)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn socket_is_flushed_right_after_ready_tasks_run() {
        for _ in 0..2 {
            let (report, mut reports) = tokio::sync::mpsc::unbounded_channel();
            spawn(async move {
                let socket = Socket::added();
                for _ in 0..10 {
                    let socket = Arc::clone(&socket);
                    let report = report.clone();
                    spawn(async move { report.send((socket.writes(), socket)).is_ok() });
                }
            });
            tokio::time::sleep(Duration::from_millis(1)).await;
            let mut count = 0;
            while let Some((meanwhile, socket)) = reports.recv().await {
                assert_eq!((meanwhile, socket.writes()), (0, 1));
                count += 1;
            }
            assert_eq!(count, 10);
        }
    }

    #[tokio::test]
    async fn last_output_is_flushed_without_a_task_unless_a_batch_is_open() {
        let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
        let in_task = spawn(async move {
            assert_eq!((write_after(Socket::added).writes(), tasks()), (1, 1));
            Socket::added();
            assert_eq!((write_after(Socket::added).writes(), tasks()), (0, 2));
        });
        in_task.await.unwrap();
    }

    #[test]
    fn socket_is_flushed_when_added_outside_a_task_or_on_runtime_shutdown() {
        assert_eq!(Socket::added().writes(), 1);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        assert_eq!(runtime.block_on(async { Socket::added() }).writes(), 1);
        let socket = runtime.block_on(async { spawn(async { Socket::added() }).await }).unwrap();
        drop(runtime);
        assert_eq!(socket.writes(), 1);
    }
}
