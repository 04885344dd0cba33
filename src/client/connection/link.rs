//! One connection, with its open calls and the messages that the server may not have read.

use std::{collections::VecDeque, task::Waker, time::Duration};

use bytes::Bytes;
use serde_json::Value;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::heartbeat::{Heartbeat, Kind, Verdict};
use crate::{
    client::{
        ClientError, address,
        context::{Handle, Turn},
        exceeded::Exceeded,
        message::Message,
        net::{Arrival, Closure, FromRoom, Recent, Wire, WireOptions},
    },
    protocol::{Acknowledgement, Packet, call, encode_heartbeat, message},
    state::read_tick,
};

/// The kind of the short packet of a step.
const STEP_PACKET: u8 = 8;
const TICK: Duration = Duration::from_secs(1);
/// Bounds the memory of a game that sends faster than its network carries.
const UNCONFIRMED_BYTES_MAX: usize = 16 << 20;

/// What a connection has for its owner.
#[derive(Debug)]
pub(in crate::client) enum Heard {
    Opened,
    /// An [`Answer`] is ready. It must be read before the messages that follow it.
    Answer,
    /// A heartbeat's echo.
    Echo(Acknowledgement),
    Room(Box<FromRoom>),
    Recent(Box<Recent>),
    Binary(Bytes),
    /// Another message of the server: its name and data.
    Notice(String, Value),
    Closed(Closure),
}

/// The outcome of a call.
#[derive(Debug)]
pub(in crate::client) struct Answer(oneshot::Receiver<Result<Value, ClientError>>);

impl Answer {
    pub(in crate::client) fn take(&mut self) -> Option<Result<Value, ClientError>> {
        match self.0.try_recv() {
            Ok(outcome) => Some(outcome),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Closed) => Some(Err(ClientError::ConnectionLost)),
        }
    }
}

#[derive(Debug)]
struct OpenCall {
    id: u64,
    is_leave: bool,
    sent_count: usize,
    reply: oneshot::Sender<Result<Value, ClientError>>,
}

/// Dropping it closes the connection.
#[derive(Debug)]
pub(in crate::client) struct Link {
    url: String,
    wire: Box<dyn Wire>,
    pub(super) started_at: Duration,
    pub(super) is_open: bool,
    heartbeat: Heartbeat,
    /// When the heartbeat is looked at next; `None` for a link without heartbeats.
    next_tick: Option<Duration>,
    calls: Vec<OpenCall>,
    last_id: u64,
    sent_count: usize,
    unconfirmed: VecDeque<Message>,
    unconfirmed_bytes: usize,
    /// The largest packet that both this client and the server allow.
    bytes_max: usize,
    ending: Option<Ending>,
}

/// What decides the fate of the messages that the room has not acknowledged.
#[derive(Debug, PartialEq, Eq)]
enum Ending {
    /// `LeaveRoom` has succeeded, and no message has followed its answer.
    Left,
    /// The connection was closed because of a packet that it has sent.
    RejectedPacket,
}

impl Link {
    pub(in crate::client) fn open(url: &str, turn: &Turn<'_>) -> Self {
        let context = turn.context;
        Self {
            url: url.to_owned(),
            wire: context
                .network
                .open(url, WireOptions { config: context.config.clone(), roots: context.roots.clone() }),
            started_at: turn.now,
            is_open: false,
            heartbeat: Heartbeat::default(),
            next_tick: None,
            calls: Vec::new(),
            last_id: 0,
            sent_count: 0,
            unconfirmed: VecDeque::new(),
            unconfirmed_bytes: 0,
            bytes_max: context.config.message_bytes_max,
            ending: None,
        }
    }

    pub(in crate::client) fn url(&self) -> &str {
        &self.url
    }

    pub(in crate::client) fn ping(&self) -> Option<Duration> {
        self.heartbeat.ping
    }

    /// The ping for the clock of steps, which periodic heartbeats do not move.
    pub(in crate::client) fn clock_ping(&self) -> Option<Duration> {
        self.heartbeat.clock_ping
    }

    pub(in crate::client) fn is_transferring(&self) -> bool {
        self.heartbeat.is_transferring()
    }

    pub(in crate::client) fn has_heartbeats(&self) -> bool {
        self.next_tick.is_some()
    }

    pub(in crate::client) fn unconfirmed_count(&self) -> usize {
        self.unconfirmed.len()
    }

    pub(in crate::client) fn has_left(&self) -> bool {
        self.ending == Some(Ending::Left)
    }

    pub(in crate::client) fn has_rejected_packet(&self) -> bool {
        self.ending == Some(Ending::RejectedPacket)
    }

    pub(in crate::client) fn is_flushed(&self, waker: &Waker) -> bool {
        self.wire.is_flushed(waker)
    }

    /// Sets how many times the heartbeat's timeout is doubled.
    pub(in crate::client) fn set_patience(&mut self, doublings: u32) {
        self.heartbeat.doublings = doublings;
    }

    pub(in crate::client) fn call(&mut self, name: &str, input: Value) -> Answer {
        self.last_id += 1;
        let (reply, answer) = oneshot::channel();
        let packet = Packet::Request { id: self.last_id.into(), name: name.to_owned(), input }.encode();
        if let Err(error) = self.check_size(&packet) {
            let _ = reply.send(Err(error));
        } else {
            self.wire.send(packet);
            self.calls.retain(|call| !call.reply.is_closed());
            let is_leave = name == call::LEAVE_ROOM;
            self.calls.push(OpenCall { id: self.last_id, is_leave, sent_count: self.sent_count, reply });
        }
        Answer(answer)
    }

    /// Returns the packet of a message that is not too large.
    pub(in crate::client) fn packet(&self, message: &Message, number: Option<u64>) -> Result<String, ClientError> {
        let packet = message.packet(number);
        self.check_size(&packet).map(|()| packet)
    }

    pub(in crate::client) fn send(&mut self, message: &Message, number: Option<u64>) -> Result<(), ClientError> {
        let packet = self.packet(message, number)?;
        self.ending = None;
        if self.has_heartbeats() {
            if self.unconfirmed_bytes > UNCONFIRMED_BYTES_MAX {
                return Err(ClientError::QueueFull { limit: format!("{} MiB", UNCONFIRMED_BYTES_MAX >> 20) });
            }
            self.sent_count += 1;
            self.unconfirmed_bytes += message.bytes();
            self.unconfirmed.push_back(message.clone());
        }
        self.wire.send(packet);
        Ok(())
    }

    /// A prediction sends a step again if it has to, so it is never unconfirmed.
    pub(in crate::client) fn send_step(&mut self, data: Vec<Value>) {
        self.wire.send([STEP_PACKET.into()].into_iter().chain(data).collect::<Value>().to_string());
    }

    /// Sends a heartbeat that starts a deadline.
    pub(in crate::client) fn check(&mut self, now: Duration) {
        self.send_heartbeat(Kind::Check, now);
    }

    fn send_heartbeat(&mut self, kind: Kind, now: Duration) {
        self.next_tick = self.next_tick.map(|_| now + TICK);
        let number = self.heartbeat.on_sent(kind, now, self.sent_count, self.unconfirmed_bytes);
        self.wire.send(encode_heartbeat(Some(number)));
    }

    /// Fails the open calls, and returns whether there were any.
    pub(in crate::client) fn fail_calls(&mut self, error: &ClientError) -> bool {
        self.calls.drain(..).filter_map(|call| call.reply.send(Err(error.clone())).ok()).count() > 0
    }

    /// Closes the connection, and returns the messages that the server may not have read.
    pub(in crate::client) fn close(self) -> Vec<Message> {
        self.unconfirmed.into()
    }

    /// After [`Heard::Closed`] the link must be dropped.
    pub(in crate::client) fn poll(&mut self, turn: &Turn<'_>) -> Option<Heard> {
        while (turn.reads.get() || !self.is_open)
            && let Some(event) = self.wire.receive(turn.waker)
        {
            if let Some(heard) = self.take(event.0, turn) {
                return Some(heard);
            }
        }
        while turn.is_due(self.next_tick?) {
            self.next_tick = Some(turn.after(TICK));
            match self.heartbeat.tick(if self.unconfirmed.is_empty() { 0 } else { self.sent_count }) {
                Verdict::Wait => {}
                Verdict::Send(kind) => self.send_heartbeat(kind, turn.now),
                Verdict::Silent => {
                    let server = address::without_query(&self.url);
                    let age = self.heartbeat.age;
                    let problem = format!("{server} has been silent for {age} s");
                    return Some(Heard::Closed(Closure { is_silent: true, ..problem.into() }));
                }
            }
        }
        None
    }

    fn take(&mut self, arrival: Arrival, turn: &Turn<'_>) -> Option<Heard> {
        if !matches!(arrival, Arrival::Echo { .. }) {
            self.heartbeat.on_packet();
        }
        match arrival {
            Arrival::Opened => {
                self.is_open = true;
                self.next_tick = (turn.context.handle == Handle::Lobby).then(|| turn.after(TICK));
                Some(Heard::Opened)
            }
            Arrival::Room(message) => Some(Heard::Room(message)),
            Arrival::Recent(recent) => Some(Heard::Recent(recent)),
            Arrival::Binary(data) => Some(match read_tick(&data) {
                Some(numbers) => Heard::Notice(message::TICK.to_owned(), numbers.into()),
                None => Heard::Binary(data),
            }),
            Arrival::Closed(closure) => {
                if matches!(closure.exceeded, Some(Exceeded::Outgoing | Exceeded::Malformed)) {
                    self.ending.get_or_insert(Ending::RejectedPacket);
                }
                Some(Heard::Closed(closure))
            }
            Arrival::Unreadable(problem) => {
                let problem = format!("{} sent an unreadable packet: {problem}", address::without_query(&self.url));
                tracing::debug!(problem);
                // It may have been a patch. A `Client` ignores it all the same.
                (turn.context.handle == Handle::Lobby).then(|| Heard::Closed(problem.into()))
            }
            Arrival::Packet(Packet::Response { id, output }) => self.answer(&id, Ok(output)),
            Arrival::Packet(Packet::Error { id, code, message }) => {
                self.answer(&id, Err(ClientError::Refused { code, message }))
            }
            Arrival::Packet(Packet::Message { name, data }) => self.take_notice(name, data, turn),
            Arrival::Echo { number, acknowledgement } => {
                let count = self.heartbeat.on_reply(turn.now, number);
                self.confirm(count);
                Some(Heard::Echo(acknowledgement))
            }
            Arrival::Packet(Packet::Request { .. } | Packet::Heartbeat) => None,
        }
    }

    fn take_notice(&mut self, name: String, data: Value, turn: &Turn<'_>) -> Option<Heard> {
        let size = |name| data[name].as_u64().and_then(|bytes| usize::try_from(bytes).ok());
        match name.as_str() {
            message::BUSY => self.heartbeat.on_busy(size("bytes").unwrap_or(0), data["receiving"] == true),
            message::LIMITS => {
                self.bytes_max = turn.context.config.message_bytes_max.min(size("messageBytes").unwrap_or(usize::MAX));
            }
            message::ADDRESSES => {
                let addresses = data["addresses"].as_array().into_iter().flatten().filter_map(Value::as_str);
                turn.context.memory.lock().addresses.learn(addresses, &self.url);
            }
            _ => return Some(Heard::Notice(name, data)),
        }
        None
    }

    fn answer(&mut self, id: &Value, outcome: Result<Value, ClientError>) -> Option<Heard> {
        let call = self.calls.remove(self.calls.iter().position(|call| *id == call.id)?);
        self.confirm(call.sent_count);
        if call.is_leave && outcome.is_ok() {
            self.ending = Some(Ending::Left);
        }
        call.reply.send(outcome).ok().map(|()| Heard::Answer)
    }

    /// The server reads in order, so a reply confirms the `count` messages that were sent before its request.
    fn confirm(&mut self, count: usize) {
        let confirmed = self.unconfirmed.len().saturating_sub(self.sent_count - count);
        self.unconfirmed_bytes -= self.unconfirmed.drain(..confirmed).map(|message| message.bytes()).sum::<usize>();
    }

    /// The server would close the connection, and lose the following messages too.
    fn check_size(&self, packet: &str) -> Result<(), ClientError> {
        let bytes = packet.len();
        let limit = self.bytes_max;
        if bytes > limit { Err(ClientError::TooLarge { bytes, limit }) } else { Ok(()) }
    }
}
