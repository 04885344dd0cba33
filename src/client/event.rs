//! What a client reports without a call: messages, and changes of the connection.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures_util::Stream;
use serde_json::Value;
use tokio::sync::mpsc;

use super::ClientError;

/// Something that happened without a call.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// A message from the room. The state that a room shows its players comes as `$state`, what only this player sees as
    /// `$own`: always whole, also where the room has only sent what has changed. To use both of one moment, see
    /// [`Events::own`]. `$error` also reports limits that have cost messages.
    Message {
        /// Its type.
        message_type: String,
        /// Its content.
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
    /// The client is connected again, and has its seat again if it had one.
    Reconnected,
    /// The room has lost its server and continues from a copy or snapshot: what happened since then is undone, and the
    /// next `$state` may be older than the last. It does not come after a reconnect to the same room, nor after a room
    /// has moved or was stopped in order. A relayed player gets it without [`Disconnected`](Self::Disconnected).
    RolledBack,
    /// The client has ended; no event follows.
    Closed {
        /// Why.
        reason: ClientError,
    },
}

/// An event on its way to the game.
#[derive(Debug)]
pub(crate) struct Queued {
    pub(super) event: Event,
    /// The player's own state from this event on.
    pub(super) own: Option<Value>,
}

/// The events of one client, in order; a [`Stream`] that ends with the client.
#[derive(Debug)]
pub struct Events {
    receiver: mpsc::Receiver<Queued>,
    own: Value,
}

impl Events {
    pub(crate) const fn new(receiver: mpsc::Receiver<Queued>) -> Self {
        Self { receiver, own: Value::Null }
    }

    /// The next event; `None` after the client has ended.
    pub async fn next(&mut self) -> Option<Event> {
        let queued = self.receiver.recv().await?;
        Some(self.hand_out(queued))
    }

    /// What only this player sees; null if there is nothing. Right after a `$state` event it is of the same moment as that
    /// state, although its own event `$own` is still to come.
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
