//! Reads one player's packets. Messages go directly to the room if possible, and everything else is queued.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{FutureExt, stream::SplitStream};
use metrics::counter;
use parking_lot::Mutex;
use serde_json::json;
use tokio::{
    sync::{Semaphore, mpsc},
    time::{Instant, sleep_until, timeout_at},
};
use tokio_tungstenite::tungstenite::Message;

use super::{
    PlayerSocket,
    close_reason::CloseReason,
    packets::{Action, Call, Sorter, error_message},
    read_rate::{Pause, ReadRate},
    state::{ConnectionState, Waiting, send},
    stream::BEFORE_LEFT,
    transfer::{Incoming, busy},
};
use crate::{
    connection::write_batch::write_after,
    gateway::shared::GatewayState,
    protocol::{ErrorCode, MESSAGE_BYTES_MAX, Packet, check_message, encode_echo, heartbeat_number, message},
    room::{Connection, Outgoing, PROOF_MAX},
};

/// Approximate memory limit for a connection's pending calls, queued here or in a room's mailbox. A single call may
/// exceed it.
const WAITING_BYTES_MAX: usize = 1024 * 1024;
/// Estimated memory use of one parsed JSON value, in bytes. Assumes the worst case, which is a small object.
const VALUE_BYTES: usize = 320;
/// Interval of `$busy` messages while reading is paused. Clients disconnect after 3 s of silence.
const BUSY_EVERY: Duration = Duration::from_secs(1);

/// Packets beyond the rate that are closer than this form one burst. At the lowest rate they are a second apart.
const BURST_GAP: Duration = Duration::from_secs(2);

/// The reading side of a connection.
pub(in crate::gateway) struct Reader {
    shared: Arc<GatewayState>,
    connection: Connection,
    calls: mpsc::Sender<Waiting>,
    state: Arc<ConnectionState>,
    sorter: Sorter,
    rate: ReadRate,
    reads_limits: bool,
    /// When the packet rate was last exceeded.
    slowed_at: Option<Instant>,
    /// The end of the last pause, and when the client was last told of the pauses that led up to it.
    paused: Mutex<Option<(Instant, Instant)>>,
    memory: Arc<Semaphore>,
    /// When the player has answered the ping that precedes a `$left`.
    reached_left: Option<Instant>,
}

/// What the reader does after a packet.
enum Next {
    Read,
    /// Queue the call, which counts `cost` bytes against [`WAITING_BYTES_MAX`].
    Queue {
        call: Call,
        cost: u32,
    },
    Close(CloseReason),
}

impl Reader {
    pub(in crate::gateway) fn new(
        shared: Arc<GatewayState>,
        connection: Connection,
        calls: mpsc::Sender<Waiting>,
        state: Arc<ConnectionState>,
    ) -> Self {
        let sorter = Sorter::new(shared.config.malformed_max);
        let rate = ReadRate::new(&shared.config);
        let memory = Arc::new(Semaphore::new(WAITING_BYTES_MAX));
        Self {
            shared,
            connection,
            calls,
            state,
            sorter,
            rate,
            reads_limits: false,
            slowed_at: None,
            paused: Mutex::default(),
            memory,
            reached_left: None,
        }
    }

    /// Reads until the player's side of the connection ends.
    pub(in crate::gateway) async fn read(mut self, mut stream: Incoming<SplitStream<PlayerSocket>>) -> CloseReason {
        let end = loop {
            let Some(message) = stream.next(|now| self.state.hear(now)).await else { break CloseReason::Gone };
            let now = Instant::now();
            self.state.hear(now);
            let bytes = match message {
                Ok(Message::Text(text)) => Bytes::from(text),
                Ok(Message::Binary(bytes)) => bytes,
                Ok(Message::Pong(answer)) => {
                    if answer == BEFORE_LEFT {
                        self.reached_left = Some(now);
                    }
                    self.state.take_pong(&answer);
                    continue;
                }
                Ok(Message::Ping(_) | Message::Frame(_)) => continue,
                Ok(Message::Close(_)) => {
                    if self.reached_left.is_some_and(|at| now - at < PROOF_MAX) {
                        self.connection.set_read_all();
                    }
                    break CloseReason::Left;
                }
                Err(error) => break CloseReason::of_read_error(&error),
            };
            if self.connection.is_closed() {
                // Ignore input after the server has closed the connection: the player may have reconnected already.
                continue;
            }
            let factor = self.state.rate_factor.load(Ordering::Relaxed);
            if std::mem::replace(&mut self.rate.factor, factor) != factor && self.reads_limits {
                self.send_limits();
            }
            let pause = self.rate.take(bytes.len(), now);
            let next = self.take(&bytes);
            // Free the raw text before waiting for queue space.
            drop(bytes);
            let end = match next {
                Next::Read => None,
                Next::Queue { call, cost } => self.queue(call, cost).await,
                Next::Close(end) => Some(end),
            };
            if let Some(end) = end {
                break end;
            }
            if let Some(Pause { until, is_for_packets }) = pause {
                if is_for_packets {
                    self.warn_of_rate(now);
                }
                self.without_reading(sleep_until(until)).await;
            }
        };
        self.connection.set_close_cause(end.cause());
        self.shared.throttle_disconnect().await;
        end
    }

    /// Tells the game's author of the delay, once for each burst.
    fn warn_of_rate(&mut self, now: Instant) {
        counter!("roomraft_gateway_packets_delayed_total").increment(1);
        if self.slowed_at.replace(now).is_none_or(|last| now - last > BURST_GAP) {
            let (rate, burst) = (self.packet_rate(), self.shared.config.packets_burst);
            let message = format!("too many packets, at most {rate} a second and {burst} at once: the rest is delayed");
            let code = ErrorCode::RateLimited.name();
            send(&self.connection, &error_message(&json!({ "message": message, "code": code })));
        }
    }

    /// Pauses reading until `awaited` completes, and keeps both sides from timing out meanwhile. A client's heartbeats
    /// wait behind its other packets, so many short pauses count as one.
    async fn without_reading<T>(&self, awaited: impl Future<Output = T>) -> T {
        let mut awaited = pin!(awaited);
        if let Some(found) = awaited.as_mut().now_or_never() {
            return found;
        }
        *self.state.heard.lock() = None;
        let now = Instant::now();
        let recent = self.paused.lock().filter(|(ended, _)| now - *ended < BUSY_EVERY);
        let mut told_at = recent.map_or(now, |(_, told_at)| told_at);
        let found = loop {
            if let Ok(found) = timeout_at(told_at + BUSY_EVERY, &mut awaited).await {
                break found;
            }
            self.connection.send(busy(json!({})));
            told_at = Instant::now();
            // `probe_liveness` may be waiting for a pong, but no pong can arrive while reading is paused. Wake the
            // probe to avoid a deadlock.
            self.state.answered.notify_waiters();
        };
        *self.paused.lock() = Some((Instant::now(), told_at));
        self.state.hear(Instant::now());
        found
    }

    /// Handles one packet as far as that needs no waiting.
    fn take(&mut self, bytes: &[u8]) -> Next {
        self.shared.messages.increment(1);
        let shape = check_message(bytes);
        let action = match &shape {
            Ok(_) => self.sorter.sort(bytes),
            Err(problem) => self.sorter.refuse(bytes, problem),
        };
        match action {
            Action::Ignore(reason) => count_dropped(reason),
            // The client treats a heartbeat reply as an acknowledgement of all its earlier messages. If any of those
            // messages may have been lost, reply with `$busy` instead.
            Action::Reply(Packet::Heartbeat) if self.state.is_delivery_uncertain.load(Ordering::Acquire) => {
                self.connection.send(busy(json!({})));
            }
            Action::Reply(Packet::Heartbeat) => {
                let echo = encode_echo(heartbeat_number(bytes), self.connection.acknowledgement());
                write_after(|| self.connection.send(Outgoing::Text(echo.into())));
            }
            Action::Reply(packet) => {
                if matches!(packet, Packet::Message { .. }) {
                    count_dropped("malformed");
                }
                send(&self.connection, &packet);
            }
            Action::GiveUp(packet) => {
                if let Some(packet) = packet {
                    send(&self.connection, &packet);
                }
                return Next::Close(CloseReason::Malformed);
            }
            Action::Call(call) => {
                self.announce_limits(&call);
                self.announce_addresses(&call);
                let values = shape.map_or(0, |shape| shape.values);
                let cost = (bytes.len() + values * VALUE_BYTES).min(WAITING_BYTES_MAX);
                return self.dispatch(call, u32::try_from(cost).unwrap_or(u32::MAX));
            }
        }
        Next::Read
    }

    fn announce_addresses(&self, call: &Call) {
        if let Call::Join { wants_addresses: true, .. }
        | Call::Reconnect { wants_addresses: true, .. }
        | Call::WatchRooms { wants_addresses: true, .. }
        | Call::FindMatch { wants_addresses: true, .. } = call
        {
            self.shared.other_servers.announce(&self.connection);
        }
    }

    /// Sends the limits of message size and packet rate, so that the client can stay within them. Clients that use no
    /// protocol extensions are skipped, because they would mistake this packet for the join response.
    fn announce_limits(&mut self, call: &Call) {
        let (id, compact_state, reservations) = match call {
            Call::Join { id, input, .. } => (id, input.compact_state, input.reservations),
            Call::Reconnect { id, input, .. } => (id, input.compact_state, input.reservations),
            _ => return,
        };
        // Rust's `Client` asks for reasons, and its own limit may be above the default.
        let may_not_know = id.wants_reason || self.shared.config.message_bytes_max != MESSAGE_BYTES_MAX;
        self.reads_limits = compact_state || (reservations && may_not_know);
        if self.reads_limits {
            self.send_limits();
        }
    }

    fn send_limits(&self) {
        let bytes = self.shared.config.message_bytes_max;
        let data = json!({ "messageBytes": bytes, "packetsPerSecond": self.packet_rate(), "steps": true });
        self.connection.send(Outgoing::message(message::LIMITS, data));
    }

    fn packet_rate(&self) -> u32 {
        self.shared.config.packets_per_second.max(1).saturating_mul(self.rate.factor)
    }

    /// Passes a message directly to the room if possible.
    fn dispatch(&self, call: Call, cost: u32) -> Next {
        let Call::RoomMessage(message, send) = call else { return Next::Queue { call, cost } };
        let memory = Arc::clone(&self.memory).try_acquire_many_owned(cost).ok();
        let refused = self.state.say(message, send, memory);
        refused.map_or(Next::Read, |message| Next::Queue { call: Call::RoomMessage(message, send), cost })
    }

    /// Queues a call for the connection's task. Returns a close reason if the queue is closed.
    async fn queue(&self, call: Call, cost: u32) -> Option<CloseReason> {
        let space = async {
            let memory = Arc::clone(&self.memory).acquire_many_owned(cost).await.ok()?;
            Some((memory, self.calls.reserve().await.ok()?))
        };
        let Some((memory, place)) = self.without_reading(space).await else { return Some(CloseReason::Closed) };
        self.state.queue(place, Box::new((call, memory)));
        None
    }
}

fn count_dropped(reason: &'static str) {
    counter!("roomraft_gateway_packets_dropped_total", "reason" => reason).increment(1);
}
