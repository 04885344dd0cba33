//! The gateway's side of a relayed player's session.

use std::sync::{Arc, atomic::Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use tokio::{sync::oneshot, time::timeout};

use super::{
    frame::{Entry, ToHost},
    room_stream::{Answer, RelayedPlayer, RoomStream, SentMessage},
};
use crate::{
    manager::entry::session::{SeatEnd, Session},
    protocol::PlayerInput,
    room::{PROOF_MAX, PlayerMessage},
    util::task::spawn,
};

/// A player's session in a room on another server. Dropping it reports a disconnect to the room.
pub(crate) struct RelayedSession {
    pub(super) stream: Arc<RoomStream>,
    /// The player's number on the stream.
    pub(super) number: u32,
    pub(super) player: Arc<RelayedPlayer>,
}

impl RelayedSession {
    /// Asks the room's server to admit the player. Returns `None` if the server is lost or the player disconnects
    /// first. An automatic reconnect (no `call`) continues after a disconnect, so that the player's remaining messages
    /// are still delivered.
    pub(super) async fn enter(&self, entry: Entry, call: Option<String>) -> Option<Answer> {
        let player = self.number;
        let has_call = call.is_some();
        let (reply, answer) = oneshot::channel();
        *self.player.reply.lock() = Some(reply);
        let connection = &self.player.connection;
        let login = connection.login();
        self.stream.send(ToHost::Arrive { player, entry, call, login, arrival: connection.arrival() });
        if connection.reads_compact() {
            self.stream.send(ToHost::ReadsCompact { player });
        }
        if connection.reads_list_shifts() {
            self.stream.send(ToHost::ReadsListShifts { player });
        }
        if connection.reads_motion() {
            self.stream.send(ToHost::ReadsMotion { player });
        }
        tokio::select! {
            biased;
            answer = answer => answer.ok(),
            _ = self.player.end.wait() => None,
            () = connection.closed(), if has_call => None,
        }
    }
}

#[async_trait]
impl Session for RelayedSession {
    fn try_send(&self, message: PlayerMessage) -> Option<PlayerMessage> {
        let text = Bytes::from(message.content.to_json()?);
        let mut backlog = self.player.backlog.lock();
        let number = backlog.say(SentMessage { text: text.clone(), send: message.send, memory: message.memory })?;
        self.player.timing.said(number);
        let player = self.number;
        self.stream.send(match message.send {
            Some(send) => ToHost::Send { player, number, message: text, send },
            None => ToHost::Say { player, number, message: text },
        });
        None
    }

    async fn send(&self, message: PlayerMessage) -> Result<(), SeatEnd> {
        self.try_send(message);
        Ok(())
    }

    async fn leave(&self, _: &str) -> SeatEnd {
        self.stream.send(ToHost::Leave { player: self.number });
        self.ended().await
    }

    async fn ended(&self) -> SeatEnd {
        *self.player.end.wait().await
    }

    fn has_unhandled(&self) -> bool {
        !self.player.backlog.lock().is_empty()
    }

    async fn drained(&self) -> Option<SeatEnd> {
        while self.has_unhandled() {
            tokio::select! {
                end = self.ended() => return Some(end),
                () = self.player.handled.notified() => {}
            }
        }
        None
    }

    fn take_unhandled(&self) -> Vec<PlayerMessage> {
        let parse = |(SentMessage { text, send, memory }, may_be_handled)| {
            let mut message = PlayerMessage::new(PlayerInput::parse(&text)?, memory).numbered(send);
            message.may_be_handled = may_be_handled;
            Some(message)
        };
        let rest = self.player.backlog.lock().take_rest();
        rest.into_iter().filter_map(parse).collect()
    }

    fn set_reentering(&self, is_reentering: bool) {
        self.player.is_reentering.store(is_reentering, Ordering::Release);
    }
}

impl Drop for RelayedSession {
    fn drop(&mut self) {
        if let Some(cause) = self.player.connection.close_cause() {
            self.stream.send(ToHost::Disconnected { player: self.number, cause });
        }
        let awaits_proof = self.player.was_sent_left.load(Ordering::Acquire);
        if !awaits_proof || tokio::runtime::Handle::try_current().is_err() {
            return self.stream.leave(self.number);
        }
        // The room's server stores the player's ending unless it learns that the player has it.
        let (stream, player, connection) = (Arc::clone(&self.stream), self.number, self.player.connection.clone());
        spawn(async move {
            if timeout(PROOF_MAX, connection.reads_all()).await == Ok(true) {
                stream.send(ToHost::HasReadAll { player });
            }
            stream.leave(player);
        });
    }
}
