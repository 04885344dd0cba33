//! The receiving end of a room's mailbox. It can be closed from outside while a hook blocks the room's task.

use std::{
    future::poll_fn,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::sync::mpsc::{Receiver, error::TryRecvError};

use super::RoomCommand;

pub(crate) struct Mailbox(Arc<Mutex<Receiver<RoomCommand>>>);

/// A reference that does not keep the mailbox open.
pub(crate) struct WeakMailbox(Weak<Mutex<Receiver<RoomCommand>>>);

impl Mailbox {
    pub(crate) fn new(receiver: Receiver<RoomCommand>) -> Self {
        Self(Arc::new(Mutex::new(receiver)))
    }

    pub(crate) fn downgrade(&self) -> WeakMailbox {
        WeakMailbox(Arc::downgrade(&self.0))
    }

    /// Waits for the next command. Cancel-safe.
    pub(super) fn recv(&self) -> impl Future<Output = Option<RoomCommand>> {
        poll_fn(|context| self.0.lock().poll_recv(context))
    }

    pub(super) fn try_recv(&self) -> Result<RoomCommand, TryRecvError> {
        self.0.lock().try_recv()
    }

    pub(super) fn len(&self) -> usize {
        self.0.lock().len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    pub(super) fn close(&self) {
        self.0.lock().close();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.lock().is_closed()
    }
}

impl WeakMailbox {
    /// Releases all senders that wait for the room, and hands players' messages back to their gateways.
    pub(crate) async fn close_and_clear(self) {
        let Some(mailbox) = self.0.upgrade().map(Mailbox) else { return };
        mailbox.close();
        while let Some(command) = mailbox.recv().await {
            if let RoomCommand::Message { message, .. } = command {
                message.give_back();
            }
        }
    }
}
