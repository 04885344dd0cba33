//! Lets the tasks that are ready write to their streams before QUIC makes packets.
//!
//! Tokio runs a task right after the one that has woken it, so each write would become a packet and a system call, however
//! busy the server is.

use std::{
    future::poll_fn,
    io,
    net::UdpSocket,
    pin::{Pin, pin},
    sync::Arc,
    task::ready,
    time::Instant,
};

use futures_util::{FutureExt, future::BoxFuture};
use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio::task::yield_now;

use crate::util::task::spawn;

#[derive(Debug)]
pub(super) struct Batching;

impl Runtime for Batching {
    fn spawn(&self, mut task: BoxFuture<'static, ()>) {
        let mut has_yielded = false;
        spawn(poll_fn(move |context| {
            if !std::mem::replace(&mut has_yielded, true) {
                ready!(pin!(yield_now()).poll(context));
            }
            has_yielded = false;
            task.poll_unpin(context)
        }));
    }

    fn new_timer(&self, time: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(time)
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}
