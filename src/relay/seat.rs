//! A relayed player's seat, as its gateway has it.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, mpsc};

use super::{
    backlog::Backlog,
    frame::{Entry, ToHost},
    room_stream::{News, RelayedPlayer, RoomStream},
    timing::Timing,
};
use crate::{
    protocol::RoomMessage,
    room::{Connection, JoinError, JoinedRoom, PlayerMessage, Redirect},
};

/// What came of a player's way into a room of another server.
#[derive(Debug)]
pub(crate) enum Entered {
    /// It is in the room. The answer to its call is on its way, if there was one.
    Seated(RelayedSeat, JoinedRoom),
    /// The room is on yet another server, or on this one.
    Elsewhere(Redirect),
    /// It does not get in.
    Refused(JoinError),
    /// The other server cannot be reached, or was lost before it answered.
    NotReached,
}

/// How a relayed player's time in its room ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RelayedEnd {
    /// The player is out of the room.
    Left,
    /// The room goes on elsewhere, or waits for another server.
    RoomMoved,
    /// Another connection has the player's seat.
    Replaced,
    /// The room's server cannot be reached any more.
    Lost,
}

/// A player in a room of another server. The room hears that the player is gone when this is dropped.
pub(crate) struct RelayedSeat {
    sender: RelayedSender,
    news: mpsc::UnboundedReceiver<News>,
}

/// Sends a relayed player's messages to its room. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RelayedSender {
    stream: Arc<RoomStream>,
    player: u32,
    relayed: Arc<RelayedPlayer>,
}

impl RelayedSender {
    /// Sends a message to the room, and keeps it until that has handled it.
    pub(crate) fn say(&self, message: &RoomMessage, memory: Option<OwnedSemaphorePermit>) {
        let Ok(text) = serde_json::to_vec(message).map(Bytes::from) else { return };
        if let Some(number) = self.relayed.backlog.lock().say((text.clone(), memory)) {
            self.relayed.timing.said(number);
            self.stream.send(ToHost::Say { player: self.player, number, message: text });
        }
    }
}

impl RelayedSeat {
    /// Boards the stream; `None` if that is over.
    pub(super) fn add_player(stream: &Arc<RoomStream>, connection: &Connection) -> Option<Self> {
        let (sender, news) = mpsc::unbounded_channel();
        let backlog = Mutex::new(Backlog::new());
        let timing = Timing::default();
        let relayed = Arc::new(RelayedPlayer {
            connection: connection.clone(),
            backlog,
            handled: Notify::new(),
            is_reentering: AtomicBool::new(false),
            timing,
            news: sender,
        });
        let player = stream.add_player(Arc::clone(&relayed))?;
        Some(Self { sender: RelayedSender { stream: Arc::clone(stream), player, relayed }, news })
    }

    /// Asks the room to let the player in, and waits for the answer or the end of the player's connection. Without
    /// a `call` the gateway brings the player back, and still has messages to deliver after that end.
    pub(super) async fn enter(mut self, entry: Entry, call: Option<String>, reads_compact: bool) -> Entered {
        let (player, has_call) = (self.sender.player, call.is_some());
        self.sender.stream.send(ToHost::Enter { player, entry, call });
        if reads_compact {
            self.sender.stream.send(ToHost::ReadsCompact { player });
        }
        let news = tokio::select! {
            news = self.news.recv() => news,
            () = self.sender.relayed.connection.closed(), if has_call => None,
        };
        match news {
            Some(News::Entered(joined)) => Entered::Seated(self, joined),
            Some(News::Elsewhere(redirect)) => Entered::Elsewhere(redirect),
            Some(News::Refused(error)) => Entered::Refused(error),
            _ => Entered::NotReached,
        }
    }

    /// The way of the player's messages.
    pub(crate) fn sender(&self) -> &RelayedSender {
        &self.sender
    }

    /// Sets whether the player's socket is entering the same room again.
    pub(crate) fn set_reentering(&self, is_reentering: bool) {
        self.sender.relayed.is_reentering.store(is_reentering, Ordering::Release);
    }

    /// Whether the room has not reported all of the player's messages as handled.
    pub(crate) fn has_backlog(&self) -> bool {
        !self.sender.relayed.backlog.lock().is_empty()
    }

    /// Returns `None` once the room has handled all of the player's messages, or how the seat has ended before that.
    pub(crate) async fn drained(&mut self) -> Option<RelayedEnd> {
        let relayed = Arc::clone(&self.sender.relayed);
        while self.has_backlog() {
            tokio::select! {
                end = self.ended() => return Some(end),
                () = relayed.handled.notified() => {}
            }
        }
        None
    }

    /// Gives the seat up; returns once the room has let the player go, or has moved before that, or cannot answer any more.
    pub(crate) async fn leave(&mut self) -> RelayedEnd {
        self.sender.stream.send(ToHost::Leave { player: self.sender.player });
        self.ended().await
    }

    /// Returns once the player is out of the room, or the room or its server is gone. Cancel-safe.
    pub(crate) async fn ended(&mut self) -> RelayedEnd {
        match self.news.recv().await {
            Some(News::Left) => RelayedEnd::Left,
            Some(News::RoomMoved) => RelayedEnd::RoomMoved,
            Some(News::Replaced) => RelayedEnd::Replaced,
            _ => RelayedEnd::Lost,
        }
    }

    /// The messages that belong to the room's next owner, after the [end](Self::ended).
    pub(crate) fn into_rest(self) -> Vec<PlayerMessage> {
        let rest = self.sender.relayed.backlog.lock().take_rest();
        let message =
            |(text, memory): (Bytes, _)| Some(PlayerMessage::untracked(serde_json::from_slice(&text).ok()?, memory));
        rest.into_iter().filter_map(message).collect()
    }
}

impl Drop for RelayedSeat {
    fn drop(&mut self) {
        self.sender.stream.leave(self.sender.player);
    }
}

impl fmt::Debug for RelayedSeat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RelayedSeat").field("player", &self.sender.player).finish_non_exhaustive()
    }
}
