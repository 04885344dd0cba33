//! What the two tasks of a connection share: the one that reads its socket, and the one that executes its calls.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, mpsc},
    time::{Instant, sleep},
};

use super::packets::Call;
use crate::{
    gateway::calls::seat::Seat,
    protocol::{Packet, RefusalReason, RoomMessage, encode_refusal},
    room::{Connection, Outgoing, PlayerMessage, Session},
};

/// A player that answers no ping but is heard at so many looks, with such a time between them, lives too.
const TALKING_LOOKS: usize = 3;
const TALKING_LOOK: Duration = Duration::from_millis(500);

/// A call in the queue, with its share of the connection's memory. In a box, since an empty queue has memory for 32 already.
pub(in crate::gateway) type Waiting = Box<(Call, OwnedSemaphorePermit)>;

/// What the reader shares with its connection's task.
pub(in crate::gateway) struct ConnectionState {
    /// When the player was last heard; `None` while nothing is read because its calls wait.
    pub(in crate::gateway) heard: Mutex<Option<Instant>>,
    /// The straight way to the player's room; `None` while something waits in the queue or is carried out, since a message
    /// must not overtake that.
    to_room: Mutex<Option<Arc<dyn Session>>>,
    /// Whether messages were read that no room may ever get.
    pub(super) is_unsure: AtomicBool,
    /// How many signs of life were asked for. The ping that asks carries this number, and so does its answer.
    asks: AtomicU64,
    asked: Notify,
    pub(super) answered: Notify,
}

impl ConnectionState {
    pub(in crate::gateway) fn new() -> Self {
        Self {
            heard: Mutex::new(Some(Instant::now())),
            to_room: Mutex::default(),
            is_unsure: AtomicBool::new(false),
            asks: AtomicU64::new(0),
            asked: Notify::new(),
            answered: Notify::new(),
        }
    }

    pub(in crate::gateway) fn heard(&self) -> Option<Instant> {
        *self.heard.lock()
    }

    pub(super) fn hear(&self, now: Instant) {
        *self.heard.lock() = Some(now);
    }

    /// Returns once the player's side has shown that it lives, or nothing was read from it for a while. A WebSocket that is
    /// read answers pings by itself.
    pub(in crate::gateway) async fn sign_of_life(&self) {
        let mut answered = pin!(self.answered.notified());
        answered.as_mut().enable();
        self.asks.fetch_add(1, Ordering::AcqRel);
        self.ask();
        tokio::select! {
            () = answered => {}
            () = self.goes_on_talking() => {}
        }
    }

    /// Has a ping sent.
    pub(in crate::gateway) fn ask(&self) {
        self.asked.notify_one();
    }

    /// Returns once something was heard at several looks. Once is no sign of life: a network that is whole again delivers, all
    /// together, what was said before the player left.
    async fn goes_on_talking(&self) {
        let (mut last, mut times) = (self.heard(), 0);
        while times < TALKING_LOOKS {
            sleep(TALKING_LOOK).await;
            let heard = self.heard();
            times += usize::from(heard != last);
            last = heard;
        }
    }

    /// Returns what a ping must carry, when a sign of life is wanted.
    pub(in crate::gateway) async fn asked(&self) -> Bytes {
        self.asked.notified().await;
        self.question()
    }

    pub(in crate::gateway) fn question(&self) -> Bytes {
        Bytes::copy_from_slice(&self.asks.load(Ordering::Acquire).to_be_bytes())
    }

    /// Opens the straight way to the player's seat, unless something is queued.
    pub(in crate::gateway) fn open(&self, queued: &mpsc::Receiver<Waiting>, seat: Option<&Seat>) {
        let mut to_room = self.to_room.lock();
        if queued.is_empty() {
            *to_room = seat.and_then(|seat| seat.session.clone());
            self.is_unsure.store(seat.is_some_and(|seat| seat.has_dropped), Ordering::Release);
        }
    }

    /// Closes the straight way: the seat is over, and what comes now waits for the next one.
    pub(in crate::gateway) fn close(&self) {
        *self.to_room.lock() = None;
        self.is_unsure.store(true, Ordering::Release);
    }

    /// Hands a message to the player's room; gives it back if it must wait.
    pub(super) fn say(&self, message: RoomMessage, memory: Option<OwnedSemaphorePermit>) -> Option<RoomMessage> {
        match (&*self.to_room.lock(), memory) {
            (Some(session), memory @ Some(_)) => Some(session.try_send(PlayerMessage::new(message, memory))?.content),
            _ => Some(message),
        }
    }

    pub(in crate::gateway) fn queue(&self, place: mpsc::Permit<'_, Waiting>, waiting: Waiting) {
        let mut to_room = self.to_room.lock();
        *to_room = None;
        place.send(waiting);
    }
}

/// Sends a packet to the player, and counts it if it is an error.
pub(in crate::gateway) fn send(connection: &Connection, packet: &Packet) {
    send_with_reason(connection, packet, None);
}

/// The same; an error packet gets the reason.
pub(in crate::gateway) fn send_with_reason(connection: &Connection, packet: &Packet, reason: Option<RefusalReason>) {
    if let Packet::Error { code, .. } = packet {
        counter!("roomraft_gateway_errors_total", "code" => code.name().to_owned()).increment(1);
    }
    let text = match (packet, reason) {
        (Packet::Error { id, code, message }, Some(reason)) => encode_refusal(id, code, message, reason),
        _ => packet.encode(),
    };
    connection.send(Outgoing::Text(text.into()));
}
