//! Why a client's call failed.

use std::{fmt::Display, time::Duration};

use crate::protocol::{ErrorCode, REPLACED, RefusalReason};

/// The suffix appended to the error message for each refusal reason. The reason is stored in the message because adding
/// a field to `ClientError::Refused` would be a breaking change.
const REASONS: [(RefusalReason, &str); 3] = [
    (RefusalReason::Full, " (reason: full)"),
    (RefusalReason::Locked, " (reason: locked)"),
    (RefusalReason::Unknown, " (reason: unknown)"),
];

/// The error of a client call. Each message suggests a remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// No address was given.
    #[error("no server address was given: pass at least one, as `host:port`, `ws://…` or `wss://…`")]
    NoAddresses,
    /// An address is not valid.
    #[error("`{address}` is not a server address ({problem}): use `host:port`, `ws://…` or `wss://…`")]
    InvalidAddress {
        /// The invalid address.
        address: String,
        /// Why the address is invalid.
        problem: String,
    },
    /// The server answered with an error, and another attempt would not help.
    #[error("the server refused with {code}: {message}")]
    Refused {
        /// The error code.
        code: ErrorCode,
        /// The server's message.
        message: String,
    },
    /// The client was still redirected too many times in a row when its deadline passed.
    #[error(
        "redirected more than {hops_max} times in a row: the servers disagree about where the room is, so try again in a few seconds"
    )]
    TooManyRedirects {
        /// The redirect limit.
        hops_max: u32,
    },
    /// No server at a known address accepted the player in time.
    #[error(
        "gave up after {after:.1?}, last problem: {problem}; check that one of the addresses is reachable, or allow more time"
    )]
    DeadlinePassed {
        /// How long the client tried.
        after: Duration,
        /// The error of the last attempt.
        problem: String,
    },
    /// One call got no answer in time; whether it took effect is unknown.
    #[error(
        "`{call}` got no answer within {after:?}, and may have taken effect; ask again, and make sure that events are being read"
    )]
    TimedOut {
        /// The name of the call.
        call: &'static str,
        /// How long the client waited.
        after: Duration,
    },
    /// The connection ended before the answer; whether the call took effect is unknown.
    #[error(
        "the connection ended before the answer, and the call may have taken effect; the client reconnects, so ask again"
    )]
    ConnectionLost,
    /// `join` was called while the player is in a room.
    #[error("the player is in a room already: call `leave` first, or use another client")]
    AlreadyInRoom,
    /// A room message was sent while the player is not in a room.
    #[error("the player is in no room: call `join` first")]
    NotInRoom,
    /// An incoming or outgoing message exceeded the size limit.
    #[error(
        "the message has {bytes} bytes, at most {limit} bytes are allowed: send less, split it, or raise `message_bytes_max`"
    )]
    TooLarge {
        /// The message size, in bytes.
        bytes: usize,
        /// The size limit in bytes. For outgoing messages, this is the lower of `ClientConfig::message_bytes_max` and
        /// the server's limit. For incoming messages, it is twice `message_bytes_max`.
        limit: usize,
    },
    /// The server's response does not follow the protocol.
    #[error("the answer to `{call}` is not understood ({problem}): the server speaks another version of the protocol")]
    BadAnswer {
        /// The name of the call.
        call: &'static str,
        /// The parse error.
        problem: String,
    },
    /// The client is closed. The last event has the reason.
    #[error("this client is closed, its last event says why: make a new one with `Client::connect`")]
    Closed,
    /// The server has taken the player's seat away, for example because the room has ended.
    #[error("the player was removed from the room: {reason}")]
    Removed {
        /// The text of the room or the server.
        reason: String,
    },
    /// A message was not sent, because too many wait for the connection.
    #[error("the message was not sent: {limit} are waiting for the connection already; send less, or later")]
    QueueFull {
        /// The limit, such as `200 messages or 64 KiB`.
        limit: String,
    },
    /// A value does not fit its Rust type, or cannot be sent as an input.
    #[error("{subject} does not fit: {problem}; use the same types as the room")]
    Json {
        /// What was read or written.
        subject: String,
        /// The field, and what is wrong with it.
        problem: String,
    },
    /// The text given to [`Lobby::trust`](super::Lobby::trust) has no certificate.
    #[error("no certificate was found: pass the content of a PEM file")]
    NoCertificate,
    /// The thread for the connections could not be started.
    #[error("the client's thread does not start ({problem}): raise the limits of threads and open files")]
    NoThread {
        /// The system's error.
        problem: String,
    },
}

impl ClientError {
    /// Returns why a join or reconnect was refused with `NOT_FOUND`. Returns `None` for other errors.
    pub fn reason(&self) -> Option<RefusalReason> {
        let Self::Refused { code: ErrorCode::NotFound, message } = self else { return None };
        REASONS.iter().find(|(_, ending)| message.ends_with(ending)).map(|(reason, _)| *reason)
    }

    /// Whether a later call of the same player, as on another device, has taken the seat.
    pub fn is_replaced(&self) -> bool {
        matches!(self, Self::Removed { reason } if reason == REPLACED)
    }

    pub(super) fn json(subject: &str, problem: &dyn Display) -> Self {
        Self::Json { subject: subject.to_owned(), problem: problem.to_string() }
    }
}

/// Whether another attempt may succeed, later or on another server.
pub(super) const fn is_temporary(code: &ErrorCode) -> bool {
    matches!(code, ErrorCode::Unavailable | ErrorCode::RateLimited | ErrorCode::Timeout | ErrorCode::ConnectionClosed)
}

/// Builds the message of [`ClientError::Refused`] from the server's message and the refusal reason.
pub(crate) fn refusal_text(message: &str, reason: Option<RefusalReason>) -> String {
    let ending = REASONS.iter().find(|(known, _)| Some(*known) == reason).map_or("", |(_, ending)| ending);
    format!("{message}{ending}")
}

pub(crate) fn bad_answer(call: &'static str, error: &serde_json::Error) -> ClientError {
    ClientError::BadAnswer { call, problem: error.to_string() }
}
