//! Steers the LIFO slot of Tokio's multi-threaded scheduler, by spawning empty tasks.
//!
//! This module holds all that the crate assumes about that slot:
//!
//! 1. A task that a worker wakes or spawns goes into that worker's slot, and runs before the tasks in its queue.
//! 2. Other workers cannot steal from the slot, and Tokio wakes none of them for a task that goes there.
//! 3. A new task displaces the one in the slot to the end of the queue. There it can be stolen, and Tokio wakes a
//!    sleeping worker.
//!
//! Tokio 1.54 behaves so, but does not promise it. If that changes, no task is lost: rooms may send more datagrams, or
//! wait longer for another room's slow hook. The tests below check the effects that the crate relies on.

use super::task::spawn;

/// Moves the task that this thread woke last to the end of its queue, where another worker can steal it.
pub(crate) fn defer_woken_task() {
    drop(spawn(async {}));
}

/// Wakes a sleeping worker, which then watches the timers and sockets while this one is busy.
pub(crate) fn wake_another_worker() {
    // The slot may be empty, so the first task fills it and the second displaces the first.
    drop([spawn(async {}), spawn(async {})]);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::{mpsc::unbounded_channel, oneshot};

    use super::*;

    /// Returns how many of five rooms' frames the connection's task finds when it first runs.
    async fn frames_in_first_datagram(gathers: bool) -> usize {
        let (stream, mut written) = unbounded_channel();
        let connection = spawn(async move { written.recv_many(&mut Vec::new(), 10).await });
        tokio::task::yield_now().await;
        for stream in vec![stream; 5] {
            spawn(async move {
                if stream.send(()).is_ok() && gathers {
                    defer_woken_task();
                }
            });
        }
        connection.await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn deferred_connection_runs_after_all_ready_rooms() {
        for (gathers, frames) in [(false, 1), (true, 5)] {
            assert_eq!(spawn(frames_in_first_datagram(gathers)).await.unwrap(), frames);
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn deferred_connection_runs_while_a_hook_blocks_the_thread() {
        let (stream, written) = oneshot::channel();
        let (socket, sent) = std::sync::mpsc::channel();
        let room = spawn(async move {
            spawn(async move { socket.send(written.await) });
            tokio::task::yield_now().await;
            stream.send("patch").unwrap();
            defer_woken_task();
            sent.recv_timeout(Duration::from_secs(30))
        });
        assert_eq!(room.await.unwrap(), Ok(Ok("patch")));
    }

    #[test]
    fn woken_worker_runs_timers_while_this_one_blocks() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let (fired, has_fired) = std::sync::mpsc::channel();
        runtime.spawn(async move {
            tokio::time::sleep(Duration::from_millis(100)).await;
            fired.send(())
        });
        let blocking = runtime.spawn(async move {
            tokio::time::sleep(Duration::from_millis(50)).await;
            wake_another_worker();
            has_fired.recv_timeout(Duration::from_secs(30))
        });
        assert_eq!(runtime.block_on(blocking).unwrap(), Ok(()));
    }
}
