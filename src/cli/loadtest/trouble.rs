//! Errors of the load test's players, and the names under which they are counted.

use std::time::Duration;

use crate::{node::config::one_line, protocol::ErrorCode};

/// Error messages are truncated to this many characters, since servers may send long ones.
const LINE_MAX: usize = 300;

/// Why a call or a message failed. `address` is the server's address.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum Trouble {
    #[error("no connection: {0}")]
    NoConnection(String),
    #[error("the connection to {address} was lost: {problem}")]
    ConnectionLost { address: String, problem: String },
    #[error("{address} refused {call}: {code}, {message}{}", advice(.code))]
    Refused { address: String, call: &'static str, code: ErrorCode, message: String },
    #[error("{address} did not answer {call} within {patience:?}")]
    NoAnswer { address: String, call: &'static str, patience: Duration },
    #[error("{address} answered {call} with something else: {problem}")]
    BadAnswer { address: String, call: &'static str, problem: String },
    #[error("redirected more than {hops_max} times in a row")]
    TooManyRedirects { hops_max: u32 },
    #[error(
        "a message did not reach the other player within {patience:?}: rooms of this type have to relay messages \
         as the built-in ones do; --only joins leaves messages out"
    )]
    MessageLost { patience: Duration },
    #[error("{address} redirected a player while it exchanged messages")]
    Moved { address: String },
}

fn advice(code: &ErrorCode) -> &'static str {
    match code {
        ErrorCode::NotFound => ": --room-type names the type to play, which its nodes must serve",
        _ => "",
    }
}

impl Trouble {
    /// Returns the label under which the error is counted. Unknown server codes share one label.
    pub(super) fn kind(&self) -> &str {
        match self {
            Self::NoConnection(_) => "NO_CONNECTION",
            Self::ConnectionLost { .. } => "CONNECTION_LOST",
            Self::Refused { code: ErrorCode::Other(_), .. } => "OTHER_CODE",
            Self::Refused { code, .. } => code.name(),
            Self::NoAnswer { .. } => "NO_ANSWER",
            Self::BadAnswer { .. } => "BAD_ANSWER",
            Self::TooManyRedirects { .. } => "TOO_MANY_REDIRECTS",
            Self::MessageLost { .. } => "MESSAGE_LOST",
            Self::Moved { .. } => "MOVED",
        }
    }

    /// Formats the error as one truncated line.
    pub(super) fn line(&self) -> String {
        one_line(&self.to_string()).chars().take(LINE_MAX).collect()
    }

    /// Whether the error leaves the connection unusable.
    pub(super) fn ends_connection(&self) -> bool {
        matches!(self, Self::ConnectionLost { .. } | Self::NoAnswer { .. })
    }
}
