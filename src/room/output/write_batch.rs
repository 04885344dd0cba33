//! Writes to each socket once, when its thread has nothing else to do.
//!
//! A system call costs more than all the rest of a message. So messages are put into their sockets' buffers, and a task
//! writes those once the tasks that are ready have run. On an idle server that is at once; a busy one makes fewer calls.
//! Each thread has a batch of its own, so that all threads write.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::task::{self, yield_now};

use crate::util::task::spawn;

/// How long a batch grows on a thread that always has work. A hook that has begun by then returns first.
const WAIT_MAX: Duration = Duration::from_millis(4);
/// Tokio ends a yield after some sixty tasks, even if more are ready. That is likely if so many sockets came meanwhile.
const BUSY_SOCKETS: usize = 32;

thread_local! {
    static BATCH: Arc<Batch> = Arc::default();
}

/// A socket with buffered messages.
pub(super) trait Flush: Send + Sync {
    /// Writes them. Does not wait.
    fn flush(&self);
}

#[derive(Default)]
struct Batch(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    sockets: Vec<Arc<dyn Flush>>,
    /// When the first of them came.
    since: Option<Instant>,
    has_writer: bool,
}

/// Has a socket flushed soon. Outside a task that is now: the runtime of a `block_on` may not run again.
pub(super) fn add(socket: Arc<dyn Flush>) {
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

/// Writes this thread's batch now, before something that may take long.
pub(in crate::room) fn write() {
    BATCH.with(|batch| batch.write());
}

/// The same if it has waited long enough.
pub(in crate::room) fn write_if_due() {
    BATCH.with(|batch| {
        if batch.is_due() {
            batch.write();
        }
    });
}

impl Batch {
    fn len(&self) -> usize {
        self.0.lock().sockets.len()
    }

    fn is_due(&self) -> bool {
        self.0.lock().since.is_some_and(|since| since.elapsed() >= WAIT_MAX)
    }

    fn write(&self) {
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

/// Writes a batch when it is dropped, so also if its runtime ends first.
struct Writer(Arc<Batch>);

impl Writer {
    async fn run(self) {
        // The first yield returns ahead of the tasks whose sockets have become readable meanwhile.
        let mut yields = 2;
        // On another thread it would wait for that thread's work, which does not write this batch first.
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

    /// Counts its writes.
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
    async fn a_socket_is_written_after_the_tasks_that_are_ready_and_before_time_passes() {
        for _ in 0..2 {
            let (report, mut reports) = tokio::sync::mpsc::unbounded_channel();
            spawn(async move {
                let socket = Socket::added();
                for _ in 0..10 {
                    let (socket, report) = (Arc::clone(&socket), report.clone());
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

    #[test]
    fn a_socket_is_written_at_once_outside_a_task_and_at_the_latest_when_the_runtime_ends() {
        assert_eq!(Socket::added().writes(), 1);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        assert_eq!(runtime.block_on(async { Socket::added() }).writes(), 1);
        let socket = runtime.block_on(async { spawn(async { Socket::added() }).await }).unwrap();
        drop(runtime);
        assert_eq!(socket.writes(), 1);
    }
}
