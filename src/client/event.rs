//! Client events: room messages and connection changes.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures_util::Stream;
use serde_json::Value;
use tokio::sync::mpsc;

use super::ClientError;

/// A message from the room, or a change of the connection.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// A message from the room. `$state` carries the shared state and `$own` the player's private state. Both are
    /// always complete, even if the room sent a patch. To read a consistent pair, see [`Events::own`]. `$error` also
    /// reports messages lost because a limit was exceeded.
    Message {
        /// The message type.
        message_type: String,
        /// The message data.
        data: Value,
    },
    /// Raw bytes from the room.
    Binary(Bytes),
    /// The client follows a redirect.
    Redirected {
        /// The new address.
        address: String,
    },
    /// The connection was lost; the client tries to reconnect.
    Disconnected,
    /// The client has reconnected. A player who was in a room is back in the same seat.
    Reconnected,
    /// The room lost its server and was restored from a copy or snapshot. Changes made after the copy or snapshot are
    /// lost, so the next `$state` may be older than the previous one. Not emitted after a plain reconnect, a migration
    /// or a graceful stop. A relayed player receives this event without [`Disconnected`](Self::Disconnected).
    RolledBack,
    /// The client has ended; no event follows.
    Closed {
        /// Why the client closed.
        reason: ClientError,
    },
}

/// An entry in the event queue.
#[derive(Debug)]
pub(crate) struct Queued {
    pub(super) event: Event,
    /// The player's private state as of this event; `None` unless the event is a state update.
    pub(super) own: Option<Value>,
}

/// An ordered [`Stream`] of a client's events. The stream ends when the client closes.
#[derive(Debug)]
pub struct Events {
    receiver: mpsc::Receiver<Queued>,
    own: Value,
}

impl Events {
    pub(crate) const fn new(receiver: mpsc::Receiver<Queued>) -> Self {
        Self { receiver, own: Value::Null }
    }

    /// Waits for the next event. Returns `None` after the client has closed.
    pub async fn next(&mut self) -> Option<Event> {
        let queued = self.receiver.recv().await?;
        Some(self.hand_out(queued))
    }

    /// Returns the player's private state, or null if there is none. The value is consistent with the latest `$state`
    /// event, even before the accompanying `$own` event is read.
    pub fn own(&self) -> &Value {
        &self.own
    }

    fn hand_out(&mut self, Queued { event, own }: Queued) -> Event {
        if let Some(own) = own {
            self.own = own;
        }
        event
    }
}

impl Stream for Events {
    type Item = Event;
    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Event>> {
        self.receiver.poll_recv(context).map(|queued| Some(self.hand_out(queued?)))
    }
}
