//! Client events: room messages and connection changes.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    vec,
};

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use serde_json::Value;
use tokio::sync::mpsc;

use super::{ClientError, net::FromRoom};
use crate::protocol::{ShownState, Taken};

/// A message from the room, or a change of the connection.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// A message from the room. `$state` carries the shared state and `$own` the player's private state. Both are
    /// always complete, even if the room sent a patch. To read a consistent pair, see [`Events::own`]. `$error` also
    /// reports messages lost because a limit was exceeded. `$missed` says that messages of the room are lost.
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
    /// The room may or may not have handled these messages, and they are not sent again.
    Uncertain(Vec<super::Message>),
    /// The client has ended; no event follows.
    Closed {
        /// Why the client closed.
        reason: ClientError,
    },
}

/// An entry in the event queue. States wait as the patches that arrived, and are made whole only when they are read.
#[derive(Debug)]
pub(super) enum Queued {
    Event(Event),
    Room(Box<FromRoom>),
    /// The name of a message that says how states are applied.
    Notice(String),
    /// The player has taken or resumed a seat.
    Seated,
}

impl From<Event> for Queued {
    fn from(event: Event) -> Self {
        Self::Event(event)
    }
}

/// An ordered [`Stream`] of a client's events. The stream ends when the client closes.
#[derive(Debug)]
pub struct Events {
    receiver: mpsc::Receiver<Queued>,
    shown: ShownState,
    /// The types of the states that have changed, and whose events are still to come.
    changed: vec::IntoIter<&'static str>,
    own: Value,
    is_late: bool,
}

impl Events {
    pub(super) fn new(receiver: mpsc::Receiver<Queued>) -> Self {
        Self {
            receiver,
            shown: ShownState::default(),
            changed: vec::IntoIter::default(),
            own: Value::Null,
            is_late: false,
        }
    }

    /// Waits for the next event. Returns `None` after the client has closed.
    pub async fn next(&mut self) -> Option<Event> {
        StreamExt::next(self).await
    }

    /// Returns the player's private state, or null if there is none. The value is consistent with the latest `$state`
    /// event, even before the accompanying `$own` event is read.
    pub fn own(&self) -> &Value {
        &self.own
    }

    /// Whether the latest event is a message that the room has sent while the player was away.
    pub fn is_late(&self) -> bool {
        self.is_late
    }

    fn take_in(&mut self, entry: Queued) -> Option<Event> {
        self.is_late = matches!(&entry, Queued::Room(from_room) if from_room.message.is_late);
        match entry {
            Queued::Event(event) => return Some(event),
            Queued::Notice(name) => self.shown.observe(&name),
            Queued::Seated => self.shown = ShownState::default(),
            Queued::Room(from_room) => {
                let FromRoom { message, update, .. } = *from_room;
                match self.shown.take_in(&message.name, message.value(), update) {
                    Taken::Other(data) => return Some(Event::Message { message_type: message.name, data }),
                    Taken::Applied(types) => self.changed = types.into_iter(),
                }
            }
        }
        None
    }
}

impl Stream for Events {
    type Item = Event;
    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Event>> {
        loop {
            if let Some(name) = self.changed.next() {
                self.own = self.shown.own.clone();
                let data = self.shown.whole(name).clone();
                return Poll::Ready(Some(Event::Message { message_type: name.to_owned(), data }));
            }
            let Some(entry) = ready!(self.receiver.poll_recv(context)) else { return Poll::Ready(None) };
            if let Some(event) = self.take_in(entry) {
                return Poll::Ready(Some(event));
            }
        }
    }
}
