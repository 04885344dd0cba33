//! A player's message on its way through its room's mailbox, and what its sender learns of it.

use std::{sync::Arc, time::Instant};

use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;

use super::{Connection, sampling::Sampling};
use crate::protocol::RoomMessage;

static SAMPLING: Sampling = Sampling::new();

/// What a player says to its room.
pub(crate) struct PlayerMessage {
    pub(crate) content: RoomMessage,
    /// Its number from 1, if its player is relayed.
    pub(crate) number: u64,
    /// The part of its sender's memory that it takes until the room has handled it; `None` if the sender has no limit.
    #[cfg_attr(not(feature = "gateway"), expect(dead_code, reason = "only players of gateways have a limit"))]
    pub(crate) memory: Option<OwnedSemaphorePermit>,
    /// `None` if nobody sends it again: a room that moves forwards it.
    tracker: Option<Arc<Unhandled>>,
    /// When it came to this server, if its time is measured.
    came: Option<Instant>,
}

impl PlayerMessage {
    pub(crate) fn new(content: RoomMessage, memory: Option<OwnedSemaphorePermit>) -> Self {
        Self { content, number: 0, memory, tracker: None, came: SAMPLING.begin() }
    }

    pub(super) fn tracked_by(self, tracker: Option<Arc<Unhandled>>) -> Self {
        Self { tracker, ..self }
    }

    /// The room has handled it.
    pub(crate) fn set_handled(self) {
        if let Some(came) = self.came {
            metrics::histogram!("roomraft_message_seconds").record(came.elapsed());
        }
        if let Some(tracker) = self.tracker {
            tracker.connection.report_handled(self.number);
        }
    }

    /// The room has ended here before it came to this message. Returns its content if the room must forward it.
    pub(crate) fn give_back(mut self) -> Option<RoomMessage> {
        match self.tracker.take() {
            Some(tracker) if tracker.is_sent_again() => tracker.keep(self),
            _ => return Some(self.content),
        }
        None
    }
}

/// The messages of one connection that its room has given back, in order.
///
/// After a move, the gateway of an open connection sends them again, and the room forwards those of a closed one.
pub(super) struct Unhandled {
    connection: Connection,
    kept: Mutex<Vec<PlayerMessage>>,
}

impl Unhandled {
    pub(super) fn new(connection: Connection) -> Arc<Self> {
        Arc::new(Self { connection, kept: Mutex::default() })
    }

    /// After the first message that was kept all are, so that they stay in order.
    fn is_sent_again(&self) -> bool {
        !self.connection.is_closed() || !self.is_empty()
    }

    pub(super) fn keep(&self, message: PlayerMessage) {
        // The gateway of a relayed player has its own copy, until the message is reported as handled.
        if self.connection.has_own_queue() {
            self.kept.lock().push(message);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.kept.lock().is_empty()
    }

    pub(super) fn take(&self) -> Vec<PlayerMessage> {
        std::mem::take(&mut self.kept.lock())
    }
}

#[cfg(all(test, feature = "gateway"))]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::room::{Outgoing, SharedQueue};

    #[derive(Debug)]
    struct OtherGateway;

    impl SharedQueue for OtherGateway {
        fn send(&self, _: Outgoing) -> bool {
            true
        }

        fn report_handled(&self, _: u64) {}
    }

    fn give_back(unhandled: &Arc<Unhandled>) -> Option<RoomMessage> {
        let content = RoomMessage { message_type: "sell".to_owned(), data: Value::Null };
        PlayerMessage::new(content, None).tracked_by(Some(Arc::clone(unhandled))).give_back()
    }

    #[test]
    fn what_a_player_has_said_who_is_gone_stays_with_the_room_that_moves() {
        let unhandled = Unhandled::new(Connection::shared(Arc::new(OtherGateway)));
        assert_eq!(give_back(&unhandled), None, "its gateway has it still, and sends it again");
        unhandled.connection.close();
        assert_eq!(give_back(&unhandled).map(|message| message.message_type).as_deref(), Some("sell"));
    }

    #[test]
    fn a_gateway_that_has_got_one_message_back_gets_the_rest_too() {
        let unhandled = Unhandled::new(Connection::new(1).0);
        assert_eq!(give_back(&unhandled), None);
        unhandled.connection.close();
        assert_eq!(give_back(&unhandled), None);
        assert_eq!(unhandled.take().len(), 2);
    }
}
