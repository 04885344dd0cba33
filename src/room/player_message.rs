//! A player's message in a room's mailbox, and tracking of whether it was handled.

use std::{sync::Arc, time::Instant};

use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;

use super::sampling::Sampling;
use crate::{
    host::migration::Forwarded,
    model::PlayerId,
    protocol::PlayerInput,
    room::{Connection, ConnectionId},
};

static SAMPLING: Sampling = Sampling::new();

#[derive(Debug)]
pub(crate) struct PlayerMessage {
    pub(crate) content: PlayerInput,
    /// Sequence number, starting at 1. Only set for relayed players.
    pub(crate) number: u64,
    /// The number that the client has given its `send`.
    pub(crate) send: Option<u64>,
    /// Whether it was sent to a server that has been lost since.
    pub(crate) may_be_handled: bool,
    /// Whether a panic has undone its hook before anybody saw that. It is counted already.
    pub(crate) is_undone: bool,
    /// The connection that the message has come by.
    pub(crate) connection: Option<ConnectionId>,
    /// Counts the message against the sender's memory limit until the room has handled the message. `None` if the
    /// sender has no limit.
    pub(crate) memory: Option<OwnedSemaphorePermit>,
    /// Receives this message if the room does not handle it, so that the gateway can resend it. If `None`, a migrating
    /// room forwards the message itself.
    tracker: Option<Arc<Unhandled>>,
    /// Arrival time, if this message is sampled for the latency metric.
    came: Option<Instant>,
}

impl PlayerMessage {
    pub(crate) fn new(content: PlayerInput, memory: Option<OwnedSemaphorePermit>) -> Self {
        let came = SAMPLING.begin();
        Self {
            content,
            number: 0,
            send: None,
            may_be_handled: false,
            is_undone: false,
            connection: None,
            memory,
            tracker: None,
            came,
        }
    }

    pub(crate) fn numbered(self, send: Option<u64>) -> Self {
        Self { send, ..self }
    }

    /// Returns the message as it was before a session took it.
    pub(crate) fn again(self) -> Self {
        Self { send: self.send, may_be_handled: self.may_be_handled, ..Self::new(self.content, self.memory) }
    }

    pub(crate) fn tracked_by(self, tracker: Option<Arc<Unhandled>>) -> Self {
        Self { tracker, ..self }
    }

    pub(crate) fn forwarded(self, player_id: PlayerId) -> Forwarded {
        let PlayerInput { message_type, data, text } = self.content;
        Forwarded::Message { player_id, message_type, data, text, send: self.send }
    }

    /// Records the latency. Returns the report for a relayed player's gateway.
    pub(crate) fn set_handled(self) -> Option<HandledReport> {
        if let Some(came) = self.came {
            metrics::histogram!("roomraft_message_seconds").record(came.elapsed());
        }
        let tracker = self.tracker.filter(|tracker| !tracker.connection.has_own_queue())?;
        Some(HandledReport { tracker, number: self.number })
    }

    /// Has the client report an undone message that gets no second try.
    pub(super) fn give_up(&self, player: &super::Player) {
        if let Some(number) = self.send.filter(|_| self.is_undone) {
            player.set_uncertain(number);
        }
    }

    /// Hands an unhandled message back to the gateway after the room has ended on this server. If the gateway will not
    /// resend the message, returns it for the room to forward.
    pub(crate) fn give_back(mut self) -> Option<Self> {
        match self.tracker.take() {
            Some(tracker) if tracker.is_sent_again() => tracker.keep(self),
            _ => return Some(self),
        }
        None
    }
}

/// Lets a gateway forget its messages up to this one, when it is dropped.
#[derive(Debug)]
pub(crate) struct HandledReport {
    tracker: Arc<Unhandled>,
    number: u64,
}

impl Drop for HandledReport {
    fn drop(&mut self) {
        self.tracker.connection.report_handled(self.number);
    }
}

/// The messages from one connection that were still unhandled when the room ended, in order.
///
/// After a migration, the gateway resends them if the connection is open. Otherwise the room forwards them.
#[derive(Debug)]
pub(crate) struct Unhandled {
    connection: Connection,
    kept: Mutex<Vec<PlayerMessage>>,
}

impl Unhandled {
    pub(crate) fn new(connection: Connection) -> Arc<Self> {
        Arc::new(Self { connection, kept: Mutex::default() })
    }

    /// Whether the gateway will resend an unhandled message. Once one message is kept for resending, all later messages
    /// are kept too, to preserve their order.
    fn is_sent_again(&self) -> bool {
        !self.connection.is_closed() || !self.is_empty()
    }

    pub(crate) fn keep(&self, message: PlayerMessage) {
        // Do not store a relayed player's message: the gateway keeps the message until it is acknowledged.
        if self.connection.has_own_queue() {
            self.kept.lock().push(message);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.kept.lock().is_empty()
    }

    pub(crate) fn take(&self) -> Vec<PlayerMessage> {
        std::mem::take(&mut self.kept.lock())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::{
        connection::{Outgoing, SharedQueue},
        model::ServerId,
    };

    #[derive(Debug)]
    struct OtherGateway(ServerId);

    impl SharedQueue for OtherGateway {
        fn send(&self, _: Outgoing) -> bool {
            true
        }

        fn report_handled(&self, _: u64) {}

        fn acknowledge(&self, _: crate::protocol::Acknowledgement) {}

        fn gateway(&self) -> &ServerId {
            &self.0
        }
    }

    fn give_back(unhandled: &Arc<Unhandled>) -> Option<PlayerInput> {
        let content = PlayerInput::new("sell", Value::Null);
        PlayerMessage::new(content, None)
            .tracked_by(Some(Arc::clone(unhandled)))
            .give_back()
            .map(|message| message.content)
    }

    #[test]
    fn room_forwards_messages_of_closed_connections() {
        let unhandled = Unhandled::new(Connection::shared(Arc::new(OtherGateway(ServerId::random()))));
        assert_eq!(give_back(&unhandled), None, "its gateway has it still, and sends it again");
        unhandled.connection.close();
        assert_eq!(give_back(&unhandled).map(|message| message.message_type).as_deref(), Some("sell"));
    }

    #[test]
    fn keeping_one_message_for_resending_also_keeps_all_later_messages() {
        let unhandled = Unhandled::new(Connection::new(1).0);
        assert_eq!(give_back(&unhandled), None);
        unhandled.connection.close();
        assert_eq!(give_back(&unhandled), None);
        assert_eq!(unhandled.take().len(), 2);
    }
}
