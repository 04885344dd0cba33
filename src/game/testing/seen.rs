//! Records the state and messages that a test player receives.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    protocol::message::LEFT,
    protocol::{
        MessageId, Packet, SeenMessages, ShownState, StateUpdate, Taken,
        message::{BOTH, MISSED, RECENT, REDIRECT, TICK, TIMERS},
    },
    room::{Outgoing, SendQueue},
};

pub(in crate::game) struct Seen {
    pub(super) queue: SendQueue,
    /// The type and data of each received message, except state updates.
    pub(super) heard: Vec<(String, Value)>,
    pub(super) binary: Vec<Vec<u8>>,
    pub(in crate::game) shown: ShownState,
    /// Whether the player was told to reconnect.
    pub(super) has_moved: bool,
    received: SeenMessages,
}

impl Seen {
    pub(in crate::game) fn new(queue: SendQueue) -> Self {
        let heard = Vec::new();
        let binary = Vec::new();
        Self { queue, heard, binary, shown: ShownState::default(), has_moved: false, received: SeenMessages::default() }
    }

    /// Continues on a new connection. Keeps the received messages.
    pub(super) fn reconnect(&mut self, queue: SendQueue) {
        let Self { heard, received, .. } = std::mem::replace(self, Self::new(queue));
        self.heard = heard;
        self.received = received;
    }

    /// Processes all queued messages.
    pub(in crate::game) fn read(&mut self) {
        while let Ok(message) = self.queue.try_recv() {
            self.take(message);
        }
    }

    /// Clears the player's view of the state, but keeps the received messages.
    pub(super) fn leave(&mut self) {
        self.read();
        self.shown = ShownState::default();
    }

    pub(in crate::game) fn take(&mut self, message: Outgoing) {
        let text = match message {
            Outgoing::Binary(bytes) => {
                self.received.add_binary();
                return self.binary.push(bytes.to_vec());
            }
            Outgoing::Text(text) => text,
        };
        let Ok(Packet::Message { name, data: mut packet }) = Packet::decode(text.as_bytes()) else { return };
        self.shown.observe(&name);
        if name == BOTH || name == TIMERS || name == TICK {
            return;
        }
        if name != RECENT {
            return self.take_message(&name, &mut packet);
        }
        let dropped = MessageId::deserialize(&packet["dropped"]).ok();
        if self.received.catch_up(dropped, [packet["binary"].as_u64(), None], false) {
            self.heard.push((MISSED.to_owned(), json!({})));
        }
        for message in packet["messages"].as_array_mut().into_iter().flatten() {
            self.take_message(&name, message);
        }
    }

    fn take_message(&mut self, name: &str, packet: &mut Value) {
        let message_type = packet["type"].as_str().unwrap_or_default().to_owned();
        if !self.received.add(MessageId::deserialize(&*packet).ok(), &message_type) {
            return;
        }
        let data = packet["data"].take();
        let is_left = message_type == LEFT && data["canReconnect"] == true;
        if name == REDIRECT || is_left {
            self.has_moved = true;
            return;
        }
        if let Taken::Other(data) = self.shown.take_in(&message_type, data, StateUpdate::of(packet)) {
            self.heard.push((message_type, data));
        }
    }
}
