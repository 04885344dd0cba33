//! Lets the rooms of a tick slot share datagrams to a gateway.
//!
//! A write to a QUIC stream wakes the connection's task, and Tokio runs the task that was woken last next. So each room
//! would send its own datagram. Behind the other ready tasks, it sends the frames of all. No buffer or timer holds them,
//! and if a hook blocks this thread, another one takes the task over.

use tokio::runtime::Handle;

use crate::util::task::spawn;

tokio::task_local! {
    static IS_ALLOWED: bool;
}

/// Says whether what `send` sends may wait for the tasks that are ready. It never does on a single thread, where a slow
/// hook would hold it.
pub(in crate::room) fn allow(is_allowed: bool, send: impl FnOnce()) {
    IS_ALLOWED.sync_scope(is_allowed && Handle::current().metrics().num_workers() > 1, send);
}

pub(crate) fn is_allowed() -> bool {
    IS_ALLOWED.try_with(|is_allowed| *is_allowed).unwrap_or_default()
}

/// Moves the task that was woken last to the end of this thread's queue, by waking an empty one.
pub(crate) fn defer_woken_task() {
    drop(spawn(async {}));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{
        runtime::Builder,
        sync::{mpsc::unbounded_channel, oneshot},
    };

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
    fn only_a_quick_group_on_several_threads_gathers() {
        for (is_quick_group, threads, gathers) in [(true, 2, true), (false, 2, false), (true, 1, false)] {
            Builder::new_multi_thread().worker_threads(threads).build().unwrap().block_on(async {
                allow(is_quick_group, || assert_eq!(is_allowed(), gathers));
                assert!(!is_allowed());
            });
        }
    }
}
