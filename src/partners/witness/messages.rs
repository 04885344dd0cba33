//! What a server and its witness say to each other: values on the QUIC stream, single bytes over TCP.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::ServerEpoch;

/// The port's answer to a nonce that it has issued and not seen yet: the watch begins.
pub(super) const ACCEPTED: u8 = b'A';
/// Its answer to any other nonce of its own process.
pub(super) const SAME_PROCESS: u8 = b'S';
/// Its answer to the nonce of another process, which therefore has the port no longer.
pub(super) const OTHER_PROCESS: u8 = b'O';
/// The close notice: from either side before it closes the connection on purpose.
pub(super) const CLOSING: u8 = b'F';

/// How long a witness may take to connect and present its nonce.
pub(super) const CONNECT_MAX: Duration = Duration::from_secs(3);

/// Eight random bytes that name a process, then sixteen for one watch.
pub(super) type Nonce = [u8; 24];

/// The first value on the stream: a server asks to be watched.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WatchRequest {
    pub(super) server: ServerEpoch,
    /// `host:port`, for TCP.
    pub(super) address: String,
    pub(super) nonce: Nonce,
    pub(super) round_trip_us: u32,
}

/// What the watched server says after that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ToWitness {
    /// The round trip as it is now, in microseconds.
    RoundTrip(u32),
    /// The watch is over, and the process runs.
    Alive,
}

/// The one value that a witness sends; it ends the watch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum FromWitness {
    /// It could not connect, for this reason.
    Unreachable(String),
    /// The connection was closed: does the process run?
    Question,
}

/// What reads these values, for tests that feed it with bytes of any kind.
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) const DECODERS: &[(&str, crate::codec::Decoder)] = {
    use crate::codec::{decode, encode};
    &[
        ("watch-request", |bytes| encode(&decode::<WatchRequest>(bytes).ok()?).ok()),
        ("to-witness", |bytes| encode(&decode::<ToWitness>(bytes).ok()?).ok()),
        ("from-witness", |bytes| encode(&decode::<FromWitness>(bytes).ok()?).ok()),
    ]
};
