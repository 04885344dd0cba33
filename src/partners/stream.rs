//! The streams between partners: their kinds, and values as frames.

use quinn::{RecvStream, SendStream};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    codec,
    quic::{FRAME_BYTES_MAX, QuicError, read_frame, write_frame},
};

/// What a stream is for. Its number is the first frame. A gateway's stream to the same socket begins with the version of
/// the relay's frames, which stays far below these numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum Kind {
    /// Is answered at once, with an empty value.
    Ping = 1000,
    /// Carries the copies of all rooms of a server to its standby.
    Copies = 1010,
    /// Asks a standby for copies.
    Fetch = 1011,
    /// The sender asks to be watched.
    Witness = 1100,
}

impl Kind {
    const ALL: &[Self] = &[Self::Ping, Self::Copies, Self::Fetch, Self::Witness];

    pub(crate) fn from_number(number: u32) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.number() == number)
    }

    pub(super) fn number(self) -> u32 {
        self as u32
    }
}

/// Writes one value.
pub(super) async fn write(stream: &mut SendStream, value: &(impl Serialize + Sync)) -> Result<(), QuicError> {
    let bytes = codec::encode(value).map_err(|error| QuicError::Malformed(error.to_string()))?;
    write_frame(stream, bytes).await
}

/// Reads one value; `None` if the stream has ended in order.
pub(super) async fn read<T: DeserializeOwned>(stream: &mut RecvStream) -> Result<Option<T>, QuicError> {
    let Some(bytes) = read_frame(stream, FRAME_BYTES_MAX).await? else { return Ok(None) };
    codec::decode(&bytes).map(Some).map_err(|error| QuicError::Malformed(error.to_string()))
}

/// Reads a value that must come.
pub(super) async fn expect<T: DeserializeOwned>(stream: &mut RecvStream) -> Result<T, QuicError> {
    read(stream).await?.ok_or_else(|| QuicError::Malformed("the stream ended without an answer".to_owned()))
}
