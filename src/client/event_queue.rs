//! The queue of events for a reader that may be slow.

use std::collections::VecDeque;

use serde_json::Value;
use tokio::sync::mpsc;

use super::{Event, event::Queued};

/// The sending half of [`super::Events`]. A push never blocks; check [`is_clear`](Self::is_clear) for backpressure.
#[derive(Debug)]
pub(crate) struct EventQueue {
    sender: mpsc::Sender<Queued>,
    pending: VecDeque<Queued>,
}

impl EventQueue {
    pub(crate) const fn new(sender: mpsc::Sender<Queued>) -> Self {
        Self { sender, pending: VecDeque::new() }
    }

    /// Adds an event; it is dropped if the reader is gone.
    pub(crate) fn push(&mut self, event: Event) {
        self.add(Queued { event, own: None });
    }

    /// Adds a state event, with the player's matching private state.
    pub(crate) fn push_state(&mut self, event: Event, own: Value) {
        self.add(Queued { event, own: Some(own) });
    }

    fn add(&mut self, event: Queued) {
        if self.is_clear() {
            if let Err(mpsc::error::TrySendError::Full(event)) = self.sender.try_send(event) {
                self.pending.push_back(event);
            }
        } else {
            self.pending.push_back(event);
        }
    }

    /// Whether the reader keeps up. If not, the socket should not be read.
    pub(crate) fn is_clear(&self) -> bool {
        self.pending.is_empty()
    }

    /// Waits until all pending events are in the channel. Cancel safe.
    pub(crate) async fn flush(&mut self) {
        while !self.pending.is_empty() {
            let Ok(permit) = self.sender.reserve().await else { return self.pending.clear() };
            if let Some(event) = self.pending.pop_front() {
                permit.send(event);
            }
        }
    }
}
