//! The messages that wait for the next connection.

use crate::client::{ClientError, message::Message};

/// They are sent at once, so they must fit into a burst of the server's rate limit.
const MESSAGES_MAX: usize = 200;
const KIB_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Outbox {
    messages: Vec<Message>,
    bytes: usize,
}

impl Outbox {
    pub(super) fn push(&mut self, message: Message) -> Result<(), ClientError> {
        if self.messages.len() >= MESSAGES_MAX || self.bytes + message.bytes() > KIB_MAX * 1024 {
            return Err(ClientError::QueueFull { limit: format!("{MESSAGES_MAX} messages or {KIB_MAX} KiB") });
        }
        self.bytes += message.bytes();
        self.messages.push(message);
        Ok(())
    }

    pub(super) fn take(&mut self) -> Vec<Message> {
        std::mem::take(self).messages
    }
}
