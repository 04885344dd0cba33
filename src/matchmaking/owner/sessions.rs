//! The owner's sessions with the servers: checks batch sequence numbers and queues the replies.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;

use crate::{
    matchmaking::wire::{Batch, Order, Reply, Status, in_messages},
    model::ServerId,
};

/// After this much silence a server may be dead, so its tickets are excluded from matching.
const DOUBTFUL: Duration = Duration::from_millis(1500);
/// A server's session ends after this much silence.
const SILENCE_MAX: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct Sessions {
    open: HashMap<ServerId, Session>,
    /// Sessions that received a batch out of sequence. Each of these servers must be told to start a new session.
    rejected: HashMap<ServerId, u64>,
}

struct Session {
    id: u64,
    batches: u64,
    replies: u64,
    heard: Instant,
    owes_reply: bool,
    orders: Vec<Order>,
}

/// How a received batch fits into its session's sequence.
pub(super) enum Arrival {
    First,
    Next,
    /// The batch must be ignored.
    OutOfSequence,
}

impl Sessions {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn on_batch(&mut self, batch: &Batch, now: Instant) -> Arrival {
        match self.open.get_mut(&batch.server_id) {
            Some(session) if (session.id, session.batches) == (batch.session, batch.serial) => {
                session.batches = batch.serial + 1;
                session.heard = now;
                session.owes_reply = true;
                Arrival::Next
            }
            _ if batch.serial == 0 => {
                let id = batch.session;
                let orders = Vec::new();
                let session = Session { id, batches: 1, replies: 0, heard: now, owes_reply: true, orders };
                self.open.insert(batch.server_id.clone(), session);
                Arrival::First
            }
            _ => {
                self.rejected.insert(batch.server_id.clone(), batch.session);
                Arrival::OutOfSequence
            }
        }
    }

    /// Queues an [`Order`] for a server. Does nothing if the server has no session.
    pub(super) fn order(&mut self, server_id: &ServerId, order: Order) {
        if let Some(session) = self.open.get_mut(server_id) {
            session.orders.push(order);
        }
    }

    pub(super) fn doubtful(&self, now: Instant) -> Vec<ServerId> {
        let doubtful = self.open.iter().filter(|(_, session)| now - session.heard > DOUBTFUL);
        doubtful.map(|(server_id, _)| server_id.clone()).collect()
    }

    /// Ends the sessions of silent servers, and returns their ids.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<ServerId> {
        self.open.extract_if(|_, session| now - session.heard > SILENCE_MAX).map(|(server_id, _)| server_id).collect()
    }

    pub(super) fn take_replies(&mut self, status: &Status) -> Vec<(ServerId, Vec<Reply>)> {
        let rejection = |session| vec![Reply { session, serial: 0, status: None, orders: Vec::new() }];
        let rejections = self.rejected.drain().map(|(server_id, session)| (server_id, rejection(session)));
        let due = self.open.iter_mut().filter(|(_, session)| session.owes_reply || !session.orders.is_empty());
        rejections.chain(due.map(|(server_id, session)| (server_id.clone(), session.take_replies(status)))).collect()
    }
}

impl Session {
    fn take_replies(&mut self, status: &Status) -> Vec<Reply> {
        self.owes_reply = false;
        let messages = in_messages(std::mem::take(&mut self.orders));
        let reply = |orders| {
            self.replies += 1;
            Reply { session: self.id, serial: self.replies - 1, status: Some(status.clone()), orders }
        };
        messages.into_iter().map(reply).collect()
    }
}
