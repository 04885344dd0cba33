//! A WebSocket that a task reads. It answers pings while its test does something else, as a browser's does.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll, ready},
};

use futures_util::{SinkExt, StreamExt};
use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_util::task::AbortOnDropHandle;

use super::player::Socket;

/// `None` is the end of the connection.
type Read = Option<Result<Message, Error>>;

/// Empty once the owner has dropped or taken the socket. An aborted task would close it only later.
type Slot = Arc<Mutex<Option<Socket>>>;

pub(crate) struct ReadSocket {
    slot: Slot,
    sender: UnboundedSender<Read>,
    received: UnboundedReceiver<Read>,
    reader: Option<AbortOnDropHandle<()>>,
    has_ended: bool,
}

impl ReadSocket {
    pub(crate) fn new(socket: Socket) -> Self {
        let (slot, (sender, received)) = (Arc::new(Mutex::new(Some(socket))), unbounded_channel());
        let mut socket = Self { slot, sender, received, reader: None, has_ended: false };
        socket.resume();
        socket
    }

    /// Leaves the socket unread until the next call of [`next`](Self::next).
    pub(crate) fn pause(&mut self) {
        self.reader = None;
    }

    pub(crate) async fn next(&mut self) -> Read {
        if self.has_ended {
            return None;
        }
        self.resume();
        let read = self.received.recv().await.flatten();
        self.has_ended = read.is_none();
        read
    }

    pub(crate) async fn send(&self, message: Message) -> Result<(), Error> {
        let mut message = Some(message);
        poll_fn(|context| {
            let mut slot = self.slot.lock();
            let socket = slot.as_mut().expect("only the owner empties the slot");
            if message.is_some() {
                ready!(socket.poll_ready_unpin(context))?;
            }
            message.take().map_or(Ok(()), |message| socket.start_send_unpin(message))?;
            socket.poll_flush_unpin(context)
        })
        .await
    }

    /// Discards what the task has read so far.
    pub(crate) fn into_inner(self) -> Socket {
        self.slot.lock().take().expect("only the owner empties the slot")
    }

    fn resume(&mut self) {
        self.reader.get_or_insert_with(|| {
            let (slot, sender) = (Arc::clone(&self.slot), self.sender.clone());
            AbortOnDropHandle::new(tokio::spawn(poll_fn(move |context| read(&slot, &sender, context))))
        });
    }
}

impl Drop for ReadSocket {
    fn drop(&mut self) {
        self.slot.lock().take();
    }
}

fn read(slot: &Slot, sender: &UnboundedSender<Read>, context: &mut Context<'_>) -> Poll<()> {
    loop {
        let read = ready!(slot.lock().as_mut().map_or(Poll::Ready(None), |socket| socket.poll_next_unpin(context)));
        let has_ended = read.is_none();
        if sender.send(read).is_err() || has_ended {
            return Poll::Ready(());
        }
    }
}
