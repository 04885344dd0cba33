//! The queue of events for a reader that may be slow.

use std::{
    collections::VecDeque,
    task::{Context, Poll, Waker},
};

use tokio::sync::mpsc::{self, error::TrySendError};
use tokio_util::sync::PollSender;

use super::event::Queued;

/// The sending half of [`super::Events`]. A push never blocks; [`flush`](Self::flush) gives the backpressure.
#[derive(Debug)]
pub(super) struct EventQueue {
    sender: PollSender<Queued>,
    pending: VecDeque<Queued>,
}

impl EventQueue {
    pub(super) fn new(sender: mpsc::Sender<Queued>) -> Self {
        Self { sender: PollSender::new(sender), pending: VecDeque::new() }
    }

    pub(super) fn push(&mut self, entry: impl Into<Queued>) {
        let entry = entry.into();
        let unsent = match self.sender.get_ref().filter(|_| self.pending.is_empty()) {
            Some(sender) => sender.try_send(entry).err().map(TrySendError::into_inner),
            None => Some(entry),
        };
        self.pending.extend(unsent);
    }

    /// Hands the entries to the reader, or drops them if it is gone. Returns whether the reader keeps up.
    pub(super) fn flush(&mut self, waker: &Waker) -> bool {
        while !self.pending.is_empty() {
            let Poll::Ready(place) = self.sender.poll_reserve(&mut Context::from_waker(waker)) else { return false };
            if let (Some(entry), Ok(())) = (self.pending.pop_front(), place) {
                let _ = self.sender.send_item(entry);
            }
        }
        true
    }
}
