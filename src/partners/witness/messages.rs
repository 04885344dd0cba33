//! The messages between a server and its witness: values on the QUIC stream, single bytes over TCP.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::ServerEpoch;

/// Response to a valid, unused nonce. The watch begins.
pub(super) const ACCEPTED: u8 = b'A';
/// Response to a nonce that this process issued but that is already used or withdrawn.
pub(super) const SAME_PROCESS: u8 = b'S';
/// The response when a witness presents a nonce that this process did not issue. The witness concludes that the watched
/// process no longer owns the port.
pub(super) const OTHER_PROCESS: u8 = b'O';
/// The close notice, sent by either side before it closes the connection on purpose.
pub(super) const CLOSING: u8 = b'F';

/// How long a witness may take to connect and present its nonce.
pub(super) const CONNECT_MAX: Duration = Duration::from_secs(3);

/// Eight random bytes that identify the process, then sixteen that identify the watch.
pub(super) type Nonce = [u8; 24];

/// A server's request that a partner act as its witness. This is the first message on the QUIC stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WatchRequest {
    pub(super) server: ServerEpoch,
    /// TCP address (`host:port`) at which the witness connects to the watched server.
    pub(super) address: String,
    pub(super) nonce: Nonce,
    pub(super) round_trip_us: u32,
}

/// Messages that the watched server sends to its witness after the [`WatchRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ToWitness {
    /// The current round-trip time, in microseconds.
    RoundTrip(u32),
    /// The watch has ended, but the process is still running.
    Alive,
}

/// The only message that a witness sends. It ends the watch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum FromWitness {
    /// The witness could not connect over TCP, for this reason.
    Unreachable(String),
    /// Liveness probe, sent after the TCP connection has closed.
    Question,
}

/// Decoders of the witness messages, for fuzz tests.
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) const DECODERS: &[(&str, crate::codec::Decoder)] = {
    use crate::codec::{decode, encode};
    &[
        ("watch-request", |bytes| encode(&decode::<WatchRequest>(bytes).ok()?).ok()),
        ("to-witness", |bytes| encode(&decode::<ToWitness>(bytes).ok()?).ok()),
        ("from-witness", |bytes| encode(&decode::<FromWitness>(bytes).ok()?).ok()),
    ]
};
