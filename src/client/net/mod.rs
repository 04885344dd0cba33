//! What the client's state machines need from outside: a clock, random numbers and sockets. Tests replace all three.

mod metered;
pub(crate) mod socket;
pub(super) mod system;
mod tcp;

use std::{fmt::Debug, sync::Arc, task::Waker, time::Duration};

use bytes::Bytes;
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, value::RawValue};

use super::{ClientConfig, error::refusal_text, exceeded::Exceeded, message::Message};
use crate::protocol::{
    Acknowledgement, MessageId, Packet, StateUpdate, heartbeat_number,
    message::{RECENT, ROOM_MESSAGE},
    refusal_reason,
};

/// A state machine. A call advances it, and returns the time of the next call, or `None` if it has ended. The waker
/// asks for an earlier call.
pub type Task = Box<dyn FnMut(&Waker) -> Option<Duration> + Send>;

/// The world outside of a client.
pub trait Network: Debug + Send + Sync {
    /// The time since any fixed instant.
    fn now(&self) -> Duration;
    /// A random number from 0 to 1.
    fn random(&self) -> f64;
    /// Begins to open a WebSocket.
    fn open(&self, url: &str, options: WireOptions) -> Box<dyn Wire>;
    /// Runs a task until it ends.
    fn run(&self, task: Task);
}

/// The settings of a WebSocket.
#[derive(Debug)]
pub struct WireOptions {
    pub(super) config: Arc<ClientConfig>,
    /// Trusted beside the public ones.
    pub(super) roots: Arc<[CertificateDer<'static>]>,
}

/// One WebSocket. Dropping it closes the connection, after what has been sent.
pub trait Wire: Debug + Send + Sync {
    /// Queues a text message.
    fn send(&mut self, text: String);
    /// Returns what has happened next. Otherwise `waker` is woken when something does.
    fn receive(&mut self, waker: &Waker) -> Option<WireEvent>;
    /// Whether all messages are written. Otherwise `waker` is woken when they are.
    fn is_flushed(&self, waker: &Waker) -> bool;
}

/// What happens to a WebSocket.
#[derive(Debug)]
pub struct WireEvent(pub(super) Arrival);

#[derive(Debug)]
pub(super) enum Arrival {
    Opened,
    Room(Box<FromRoom>),
    Recent(Box<Recent>),
    Packet(Packet),
    /// A heartbeat's echo.
    Echo {
        number: Option<i64>,
        acknowledgement: Acknowledgement,
    },
    Binary(Bytes),
    /// A text that is no packet, and why.
    Unreadable(String),
    Closed(Closure),
}

/// Why a connection has ended.
#[derive(Debug, Clone)]
pub(crate) struct Closure {
    pub(super) problem: String,
    /// The limit that has ended it, if one has.
    pub(super) exceeded: Option<Exceeded>,
    /// Whether the server has stopped responding.
    pub(super) is_silent: bool,
}

/// A room's message.
#[derive(Debug, Deserialize)]
#[serde(from = "RoomContent")]
pub(super) struct FromRoom {
    pub(super) message: Message,
    /// How to apply it, if it has a state.
    pub(super) update: StateUpdate,
    /// Only a reliable message has one.
    pub(super) id: Option<MessageId>,
}

/// The reliable messages that the room still has for the player.
#[derive(Debug, Deserialize)]
pub(super) struct Recent {
    /// The last one that it no longer has.
    pub(super) dropped: Option<MessageId>,
    #[serde(default)]
    pub(super) messages: Vec<FromRoom>,
    /// How many binary messages, and how many without an id, the room has sent to the player.
    pub(super) binary: Option<u64>,
    pub(super) plain: Option<u64>,
}

#[derive(Deserialize)]
struct RoomContent {
    #[serde(rename = "type")]
    name: String,
    data: Option<Box<RawValue>>,
    #[serde(default)]
    whole: bool,
    #[serde(default)]
    patch: bool,
    #[serde(default)]
    nulls: Vec<Vec<String>>,
    #[serde(default)]
    late: bool,
    n: Option<u64>,
    run: Option<Arc<str>>,
}

impl WireEvent {
    /// The handshake has succeeded.
    pub fn opened() -> Self {
        Self(Arrival::Opened)
    }

    /// A text message has arrived. Returns `None` for a packet of an unknown kind.
    pub fn text(text: &str) -> Option<Self> {
        // Most packets are messages of the room, whose data need not be parsed yet.
        if let Ok((3, ROOM_MESSAGE, message)) = serde_json::from_str::<(u8, &str, _)>(text) {
            return Some(Self(Arrival::Room(message)));
        }
        if let Ok((3, RECENT, recent)) = serde_json::from_str::<(u8, &str, _)>(text) {
            return Some(Self(Arrival::Recent(recent)));
        }
        match Packet::decode(text.as_bytes()) {
            Ok(Packet::Message { name, data }) if name == ROOM_MESSAGE => {
                serde_json::from_str(&data.to_string()).ok().map(|message| Self(Arrival::Room(message)))
            }
            Ok(Packet::Error { id, code, message }) => {
                let message = refusal_text(&message, refusal_reason(text));
                Some(Self(Arrival::Packet(Packet::Error { id, code, message })))
            }
            Ok(Packet::Heartbeat) => {
                let echo: Value = serde_json::from_str(text).unwrap_or_default();
                let acknowledgement = Acknowledgement::read(&echo[2], &echo[3]);
                Some(Self(Arrival::Echo { number: heartbeat_number(text.as_bytes()), acknowledgement }))
            }
            Ok(packet) => Some(Self(Arrival::Packet(packet))),
            // Later versions add kinds of packets.
            Err(_) if serde_json::from_str::<Vec<IgnoredAny>>(text).is_ok() => None,
            Err(error) => Some(Self(Arrival::Unreadable(error.problem))),
        }
    }

    /// A binary message has arrived.
    pub fn binary(data: Bytes) -> Self {
        Self(Arrival::Binary(data))
    }

    /// The server has sent a close frame.
    pub fn closed(code: u16, reason: &str) -> Self {
        Self(Arrival::Closed(Closure::by_server(code, reason)))
    }

    /// The handshake or the connection has failed.
    pub fn failed(problem: String) -> Self {
        Self(Arrival::Closed(problem.into()))
    }
}

impl From<RoomContent> for FromRoom {
    fn from(RoomContent { name, data, whole, patch, nulls, late, n, run }: RoomContent) -> Self {
        let update = match (whole, patch) {
            (true, _) => StateUpdate::Whole,
            (_, true) => StateUpdate::Patch { nulls },
            _ => StateUpdate::Fields,
        };
        let id = n.zip(run).map(|(n, run)| MessageId { n, run });
        let mut message = Message::of_text(name, data);
        message.is_late = late;
        Self { message, update, id }
    }
}

impl Closure {
    fn by_server(code: u16, reason: &str) -> Self {
        let exceeded = match (code, reason) {
            (1009, _) => Some(Exceeded::Outgoing),
            (1008, "slow") => Some(Exceeded::SendQueue),
            (1008, "malformed") => Some(Exceeded::Malformed),
            _ => None,
        };
        Self { exceeded, ..format!("the server closed the connection {reason} ({code})").into() }
    }
}

impl From<String> for Closure {
    fn from(problem: String) -> Self {
        Self { problem, exceeded: None, is_silent: false }
    }
}
