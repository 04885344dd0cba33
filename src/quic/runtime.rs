//! Runs quinn's tasks beside rooms.
//!
//! Those tasks yield after 50 µs of receiving, or after 20 datagrams sent. On an overloaded server, their next turn
//! comes only after all rooms have ticked, so the relay would fall further and further behind.

use std::{
    future::poll_fn,
    io,
    net::UdpSocket,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
    time::Instant,
};

use futures_util::{future::BoxFuture, task::AtomicWaker};
use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio::task::coop::unconstrained;

/// Allows about 3 ms of receiving in one turn.
const POLLS_MAX: usize = 64;

/// Tokio's runtime, with longer turns.
#[derive(Debug)]
pub(super) struct RelayRuntime;

impl Runtime for RelayRuntime {
    fn new_timer(&self, deadline: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(deadline)
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        TokioRuntime.spawn(Box::pin(unconstrained(with_long_turns(task))));
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

#[derive(Default)]
struct Wakeup {
    has_come: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.has_come.store(true, Ordering::Relaxed);
        self.task.wake();
    }
}

/// Polls `task` again at once if it was woken during its poll.
fn with_long_turns(mut task: BoxFuture<'static, ()>) -> impl Future<Output = ()> {
    let wakeup = Arc::new(Wakeup::default());
    let waker = Waker::from(Arc::clone(&wakeup));
    poll_fn(move |context| {
        wakeup.task.register(context.waker());
        for _ in 0..POLLS_MAX {
            wakeup.has_come.store(false, Ordering::Relaxed);
            if task.as_mut().poll(&mut Context::from_waker(&waker)).is_ready() {
                return Poll::Ready(());
            }
            if !wakeup.has_come.load(Ordering::Relaxed) {
                break;
            }
        }
        Poll::Pending
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many turns of the scheduler a task takes that yields so many times.
    async fn turns_for(mut yields: usize) -> usize {
        let mut task = Box::pin(with_long_turns(Box::pin(poll_fn(move |context| {
            let Some(left) = yields.checked_sub(1) else { return Poll::Ready(()) };
            yields = left;
            context.waker().wake_by_ref();
            Poll::Pending
        }))));
        let mut turns = 0;
        poll_fn(|context| {
            turns += 1;
            task.as_mut().poll(context)
        })
        .await;
        turns
    }

    #[tokio::test]
    async fn task_that_yields_goes_on_in_its_turn_up_to_a_limit() {
        assert_eq!(turns_for(POLLS_MAX - 1).await, 1);
        assert_eq!(turns_for(2 * POLLS_MAX).await, 3);
    }
}
