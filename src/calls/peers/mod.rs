//! Sends messages to other servers, and hands each reply to whoever awaits it. Any message may be lost.

mod message;

use std::{collections::HashMap, fmt, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::answer::{RemoteAnswer, ReturnAddress, limit_answer};
use crate::{
    adapter::{AdapterResult, Backend},
    clock::Clock,
    model::{DistributedEvent, ServerId},
    util::task::spawn,
};

pub(crate) use self::message::ExportStep;
pub(crate) use self::message::{Attempted, HealthReport, PeerMessage, RemoteAttempt, StartQuestion, Subject};

type Deliver = Arc<dyn Fn(PeerMessage) + Send + Sync>;
type Table = Arc<Mutex<HashMap<Subject, Deliver>>>;

#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) adapter: Arc<Backend>,
    pub(crate) server_id: ServerId,
    pub(crate) clock: Clock,
    awaited: Table,
}

/// Replies are delivered until this is dropped, or another one awaits the same subject.
pub(crate) struct Awaiting {
    table: Table,
    subject: Subject,
    deliver: Deliver,
}

impl Peers {
    pub(crate) fn new(adapter: Arc<Backend>, server_id: ServerId, clock: Clock) -> Self {
        Self { adapter, server_id, clock, awaited: Table::default() }
    }

    /// Sends a message to one server, or to all.
    pub(crate) async fn send(&self, to: Option<&ServerId>, message: &PeerMessage) -> AdapterResult<()> {
        let event = message.event(self.server_id.clone(), self.clock.wall_ms());
        match to {
            Some(server_id) => self.adapter.send_to_server(server_id, event).await,
            None => self.adapter.publish(event).await,
        }
    }

    /// Sends a reply in the background, since its server may be dead.
    pub(crate) fn reply(&self, to: ServerId, reply: PeerMessage) {
        if to == self.server_id {
            return drop(self.deliver(reply));
        }
        self.send_soon(Some(to), reply);
    }

    pub(crate) fn send_soon(&self, to: Option<ServerId>, message: PeerMessage) {
        let peers = self.clone();
        spawn(async move {
            if let Err(error) = peers.send(to.as_ref(), &message).await {
                tracing::debug!(%error, "cannot send a reply: a server that still waits will ask again");
            }
        });
    }

    pub(crate) fn answer(&self, mut answer: RemoteAnswer) {
        answer.outcome = limit_answer(answer.outcome);
        self.reply(answer.address.server.clone(), PeerMessage::Answer(answer));
    }

    /// Returns the message of an event if this server must act on it. Delivers a reply.
    pub(crate) fn receive(&self, event: &DistributedEvent) -> Option<PeerMessage> {
        self.deliver(
            PeerMessage::of(event).filter(|message| message.recipient().is_none_or(|to| *to == self.server_id))?,
        )
    }

    fn deliver(&self, message: PeerMessage) -> Option<PeerMessage> {
        let Some(subject) = message.subject() else { return Some(message) };
        let deliver = self.awaited.lock().get(&subject).cloned()?;
        deliver(message);
        None
    }

    pub(super) fn on_reply(&self, subject: Subject, deliver: Deliver) -> Awaiting {
        self.awaited.lock().insert(subject.clone(), Arc::clone(&deliver));
        Awaiting { table: Arc::clone(&self.awaited), subject, deliver }
    }

    pub(crate) fn replies(&self, subject: Subject) -> (mpsc::UnboundedReceiver<PeerMessage>, Awaiting) {
        let (sender, replies) = mpsc::unbounded_channel();
        (replies, self.on_reply(subject, Arc::new(move |reply| _ = sender.send(reply))))
    }

    /// Opens an address for [answers](PeerMessage::Answer).
    pub(crate) fn return_address(&self) -> (ReturnAddress, mpsc::UnboundedReceiver<PeerMessage>, Awaiting) {
        let ticket = rand::random();
        let (answers, awaiting) = self.replies(Subject::Ticket(ticket));
        (ReturnAddress { server: self.server_id.clone(), ticket, is_durable: false }, answers, awaiting)
    }
}

impl Awaiting {
    pub(crate) fn is_current(&self) -> bool {
        self.is_in(&self.table.lock())
    }

    fn is_in(&self, table: &HashMap<Subject, Deliver>) -> bool {
        table.get(&self.subject).is_some_and(|deliver| Arc::ptr_eq(deliver, &self.deliver))
    }
}

impl Drop for Awaiting {
    fn drop(&mut self) {
        let mut table = self.table.lock();
        if self.is_in(&table) {
            table.remove(&self.subject);
        }
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").field("awaited", &self.awaited.lock().len()).finish_non_exhaustive()
    }
}

impl fmt::Debug for Awaiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.subject.fmt(f)
    }
}
