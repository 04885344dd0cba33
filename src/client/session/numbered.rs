//! Numbers a seat's messages, and keeps each until the room has handled it.

use std::collections::VecDeque;

use crate::{
    client::{ClientError, connection::link::Link, message::Message},
    protocol::{Acknowledgement, SendRange},
};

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

    /// Sends all that are kept, and first calls `before` with the number of each. Returns why some could not be sent.
    pub(super) fn repeat(&mut self, link: &mut Link, mut before: impl FnMut(u64, &mut Link)) -> Vec<ClientError> {
        self.bytes = 0;
        let mut refused = Vec::new();
        for (number, message) in std::mem::take(&mut self.kept) {
            before(number, link);
            refused.extend(self.transmit(number, message, link).err());
        }
        refused
    }

    /// Returns the messages that are uncertain.
    pub(super) fn acknowledge(&mut self, Acknowledgement { handled, uncertain }: Acknowledgement) -> Vec<Message> {
        let mut given_up = Vec::new();
        if let Some(SendRange(first, last)) = uncertain.filter(|range| range.0 <= range.1) {
            let start = self.kept.partition_point(|(number, _)| *number < first);
            let end = self.kept.partition_point(|(number, _)| *number <= last);
            given_up.extend(self.kept.drain(start..end).map(|(_, message)| message));
            self.bytes -= given_up.iter().map(Message::bytes).sum::<usize>();
        }
        while self.kept.front().is_some_and(|(number, _)| Some(*number) <= handled) {
            self.pop();
        }
        given_up
    }

    /// Takes the answer to a join or reconnect. Returns the messages that are uncertain.
    pub(super) fn on_seated(&mut self, acknowledgement: Acknowledgement) -> Vec<Message> {
        if acknowledgement.handled.is_some_and(|handled| handled <= self.last_number) {
            return self.acknowledge(acknowledgement);
        }
        // With a higher number, another client has used the seat, and perhaps the same numbers.
        self.last_number = acknowledgement.handled.unwrap_or(self.last_number);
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
