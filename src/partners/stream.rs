//! Stream kinds and framing between partners.

use quinn::RecvStream;
use serde::de::DeserializeOwned;

use crate::quic::QuicError;
pub(super) use crate::quic::{read_message as read, write_message as write};

/// The type of a partner stream, sent as its first frame. The values start at 1000 so that they cannot collide with the
/// version number that begins a relay stream on the same socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum Kind {
    /// Requests an immediate, empty response.
    Ping = 1000,
    /// Asks whether the cluster runs without the sender.
    CutOff = 1001,
    /// Carries the copies of all rooms of a server to its standby.
    Copies = 1010,
    /// Asks a standby for copies.
    Fetch = 1013,
    /// Asks the receiver to act as the sender's witness.
    Witness = 1100,
    /// Asks the receiver to keep the sender's crash markers, with a notice if the sender aborts.
    CrashMarkers = 1102,
}

impl Kind {
    const ALL: &[Self] = &[Self::Ping, Self::CutOff, Self::Copies, Self::Fetch, Self::Witness, Self::CrashMarkers];

    pub(crate) fn from_number(number: u32) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.number() == number)
    }

    pub(super) fn number(self) -> u32 {
        self as u32
    }
}

/// Reads a value, and treats the end of the stream as an error.
pub(super) async fn expect<T: DeserializeOwned>(stream: &mut RecvStream) -> Result<T, QuicError> {
    read(stream).await?.ok_or_else(|| QuicError::Malformed("the stream ended without an answer".to_owned()))
}
