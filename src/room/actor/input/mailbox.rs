//! The receiving end of a room's mailbox. It can be closed from outside while a hook blocks the room's task.

use std::{
    future::poll_fn,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::sync::mpsc::{Receiver, error::TryRecvError};

use super::command::RoomCommand;
use crate::{
    calls::waker::log_dropped,
    room::{core::RoomCore, environment::Environment},
};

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
    pub(crate) fn recv(&self) -> impl Future<Output = Option<RoomCommand>> {
        poll_fn(|context| self.0.lock().poll_recv(context))
    }

    pub(crate) fn try_recv(&self) -> Result<RoomCommand, TryRecvError> {
        self.0.lock().try_recv()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    pub(crate) fn close(&self) {
        self.0.lock().close();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.lock().is_closed()
    }

    /// Closes the mailbox of a room that has ended here, and hands unhandled messages back for resending.
    pub(crate) async fn return_messages(&self, env: &Environment, core: &RoomCore) {
        self.close();
        let mut late = Vec::new();
        // `recv` also waits for sends that are in progress.
        while let Some(command) = self.recv().await {
            match command {
                RoomCommand::Message { message, .. } => _ = message.give_back(),
                RoomCommand::Remote { message_type, data, player_id } => late.push((message_type, data, player_id)),
                _ => {}
            }
        }
        if core.returns_messages() && !late.is_empty() {
            env.calls.waker.send_again(&core.room_id, late);
        } else {
            log_dropped(&core.room_id, &late);
        }
    }
}

impl WeakMailbox {
    pub(crate) fn upgrade(&self) -> Option<Mailbox> {
        self.0.upgrade().map(Mailbox)
    }
}
