//! Sends a room's messages, queues them while there is no connection, and repeats those that the room has not handled.

use std::mem;

use serde_json::Value;

use super::numbered::{KEPT_MAX, NumberedSends, REPEATED_MAX};
use crate::{
    client::{ClientError, connection::link::Link, message::Message},
    protocol::{
        Acknowledgement, HANDLED, UNCERTAIN_SENDS,
        message::{REQUEST, STEP},
    },
};

/// They are sent at once, so they must fit into a burst of the server's rate limit.
const MESSAGES_MAX: usize = 200;
const KIB_MAX: usize = 64;

/// The methods that return messages return those that are uncertain, unless they say otherwise.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    queue: Vec<Message>,
    queued_bytes: usize,
    numbered: NumberedSends,
    /// Whether the room counts the messages of the current connection.
    is_counted: bool,
}

impl Outbox {
    pub(super) fn send(&mut self, message: Message, link: Option<&mut Link>) -> Result<(), ClientError> {
        let Some(link) = link else { return self.enqueue(message) };
        if !self.is_counted || is_repeated_elsewhere(&message) {
            return link.send(&message, None);
        }
        self.numbered.send(message, link)?;
        if !link.has_heartbeats() {
            // No echo will acknowledge them, so most of these have long been handled.
            self.numbered.trim(REPEATED_MAX, 1);
        }
        Ok(())
    }

    pub(super) fn is_counted(&self) -> bool {
        self.is_counted
    }

    /// Forgets the numbers of an earlier seat.
    pub(super) fn begin_seat(&mut self) {
        self.numbered = NumberedSends::default();
    }

    /// Takes the answer to a join or reconnect.
    pub(super) fn on_seated(&mut self, output: &Value) -> Vec<Message> {
        self.is_counted = output.get(HANDLED).is_some() && output["ended"] != true;
        self.numbered.on_seated(Acknowledgement::read(&output[HANDLED], &output[UNCERTAIN_SENDS]))
    }

    /// The number that the latest message has, or will get.
    pub(super) fn position(&self) -> u64 {
        self.numbered.last_number + self.queue.len() as u64
    }

    /// Sends what the room lacks, and first calls `before` with the number of each. Returns why some could not be sent.
    pub(super) fn flush(&mut self, link: &mut Link, mut before: impl FnMut(u64, &mut Link)) -> Vec<ClientError> {
        let mut refused = self.numbered.repeat(link, &mut before);
        for (number, message) in (self.numbered.last_number + 1..).zip(self.take_queue()) {
            before(number, link);
            refused.extend(self.send(message, Some(link)).err());
        }
        refused
    }

    pub(super) fn acknowledge(&mut self, acknowledgement: Acknowledgement, unconfirmed_count: usize) -> Vec<Message> {
        let mut uncertain = self.numbered.acknowledge(acknowledgement);
        uncertain.extend(self.numbered.trim(KEPT_MAX, unconfirmed_count));
        uncertain
    }

    pub(super) fn on_closed(&mut self, link: Link) -> Vec<Message> {
        if mem::take(&mut self.is_counted) {
            if !link.has_left() {
                // A rejected packet would end the next connection too.
                return self.numbered.give_up(if link.has_rejected_packet() { 0 } else { REPEATED_MAX });
            }
            self.numbered.give_up(0);
        }
        without_repeated(link.close())
    }

    pub(super) fn last_number(&self) -> u64 {
        self.numbered.last_number
    }

    pub(super) fn give_up(&mut self) -> Vec<Message> {
        self.numbered.give_up(0)
    }

    /// Returns the messages that were never sent.
    pub(super) fn take_queue(&mut self) -> Vec<Message> {
        self.queued_bytes = 0;
        mem::take(&mut self.queue)
    }

    fn enqueue(&mut self, message: Message) -> Result<(), ClientError> {
        if self.queue.len() >= MESSAGES_MAX || self.queued_bytes + message.bytes() > KIB_MAX * 1024 {
            return Err(ClientError::QueueFull { limit: format!("{MESSAGES_MAX} messages or {KIB_MAX} KiB") });
        }
        self.queued_bytes += message.bytes();
        self.queue.push(message);
        Ok(())
    }
}

/// Requests and steps are sent again, so they are never uncertain.
pub(super) fn without_repeated(mut messages: Vec<Message>) -> Vec<Message> {
    messages.retain(|message| !is_repeated_elsewhere(message));
    messages
}

fn is_repeated_elsewhere(message: &Message) -> bool {
    [REQUEST, STEP].contains(&message.message_type())
}
