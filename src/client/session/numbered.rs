//! Numbers a seat's messages, and keeps each until the room has handled it.

use std::collections::VecDeque;

use crate::client::{ClientError, connection::link::Link, message::Message};

/// How many are repeated after a lost connection. With the queue, they must fit into a burst of the server's rate
/// limit.
pub(super) const REPEATED_MAX: usize = 600;
/// Limits what is kept for a server that reads messages and does not acknowledge them.
pub(super) const KEPT_MAX: usize = 4_000;
const KEPT_BYTES_MAX: usize = 8 << 20;

#[derive(Debug, Default)]
pub(super) struct NumberedSends {
    pub(super) last_number: u64,
    kept: VecDeque<(u64, Message)>,
    bytes: usize,
}

impl NumberedSends {
    pub(super) fn send(&mut self, message: Message, link: &mut Link) -> Result<(), ClientError> {
        self.transmit(self.last_number + 1, message, link)?;
        self.last_number += 1;
        Ok(())
    }

    /// Sends all that are kept. Returns why some could not be sent.
    pub(super) fn repeat(&mut self, link: &mut Link) -> Vec<ClientError> {
        self.bytes = 0;
        let kept = std::mem::take(&mut self.kept);
        kept.into_iter().filter_map(|(number, message)| self.transmit(number, message, link).err()).collect()
    }

    pub(super) fn acknowledge(&mut self, handled: u64) {
        while self.kept.front().is_some_and(|(number, _)| *number <= handled) {
            self.pop();
        }
    }

    /// Takes `handled` from the answer to a join or reconnect. Returns the messages of which the room cannot say
    /// whether it has handled them.
    pub(super) fn on_seated(&mut self, handled: Option<u64>) -> Vec<Message> {
        if let Some(handled) = handled.filter(|handled| *handled <= self.last_number) {
            self.acknowledge(handled);
            return Vec::new();
        }
        // With a higher number, another client has used the seat, and perhaps the same numbers.
        self.last_number = handled.unwrap_or(self.last_number);
        self.give_up(0)
    }

    /// Returns the oldest messages beyond the limits. The newest `spared` stay, whatever their size.
    pub(super) fn trim(&mut self, count_max: usize, spared: usize) -> Vec<Message> {
        let mut given_up = self.give_up(count_max.max(spared));
        while self.bytes > KEPT_BYTES_MAX && self.kept.len() > spared {
            given_up.extend(self.pop());
        }
        given_up
    }

    /// Returns all but the newest `kept_count` messages.
    pub(super) fn give_up(&mut self, kept_count: usize) -> Vec<Message> {
        (kept_count..self.kept.len()).filter_map(|_| self.pop()).collect()
    }

    fn transmit(&mut self, number: u64, message: Message, link: &mut Link) -> Result<(), ClientError> {
        link.send(&message, Some(number))?;
        self.bytes += message.bytes();
        self.kept.push_back((number, message));
        Ok(())
    }

    fn pop(&mut self) -> Option<Message> {
        let (_, message) = self.kept.pop_front()?;
        self.bytes -= message.bytes();
        Some(message)
    }
}
