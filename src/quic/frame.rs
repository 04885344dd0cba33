//! Stream framing: a 4-byte length, followed by the payload.

use bytes::Bytes;
use futures_util::FutureExt;
use quinn::SendStream;
use serde::Serialize;
use tokio::io::{AsyncRead, AsyncReadExt};

use super::QuicError;
use crate::codec;

/// Maximum frame size in bytes. Fits any replication request while bounding memory use.
pub(crate) const FRAME_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Maximum allocation for a frame before its payload arrives.
const UNSEEN_BYTES_MAX: usize = 64 * 1024;

/// Writes one frame.
///
/// # Errors
/// [`QuicError::Malformed`] if the frame is too large or the stream has ended.
pub(crate) async fn write_frame(stream: &mut SendStream, bytes: impl Into<Bytes>) -> Result<(), QuicError> {
    let bytes = bytes.into();
    let length = u32::try_from(bytes.len()).ok().filter(|_| bytes.len() <= FRAME_BYTES_MAX);
    let Some(length) = length else {
        return Err(QuicError::Malformed(format!("{} bytes to send, at most {FRAME_BYTES_MAX} fit", bytes.len())));
    };
    let mut chunks = [Bytes::copy_from_slice(&length.to_be_bytes()), bytes];
    stream.write_all_chunks(&mut chunks).await.map_err(|error| QuicError::malformed(&error))
}

/// Reads one frame of at most `limit` bytes. Returns `None` at the end of the stream.
///
/// # Errors
/// [`QuicError::Malformed`] if the frame is too large or truncated.
pub(crate) async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin + Send),
    limit: usize,
) -> Result<Option<Vec<u8>>, QuicError> {
    let length = match *read_up_to(stream, 4).await? {
        [] => return Ok(None),
        [a, b, c, d] => usize::try_from(u32::from_be_bytes([a, b, c, d])).unwrap_or(usize::MAX),
        _ => return Err(QuicError::Malformed("the stream ended within the length of a frame".to_owned())),
    };
    if length > limit {
        return Err(QuicError::Malformed(format!("a frame of {length} bytes, at most {limit} are accepted")));
    }
    let bytes = read_up_to(stream, length).await?;
    if bytes.len() < length {
        return Err(QuicError::Malformed(format!("the stream ended after {} of {length} bytes", bytes.len())));
    }
    Ok(Some(bytes))
}

/// Encodes a message and writes it as one frame.
pub(crate) async fn write_message<T: Serialize>(stream: &mut SendStream, message: &T) -> Result<(), QuicError> {
    let bytes = codec::encode(message).map_err(|error| QuicError::malformed(&error))?;
    write_frame(stream, bytes).await
}

/// Reads one frame and decodes it; `None` at the end of the stream.
#[cfg(any(feature = "raft", feature = "gateway"))]
pub(crate) async fn read_message<T: serde::de::DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin + Send),
) -> Result<Option<T>, QuicError> {
    let Some(frame) = read_frame(stream, FRAME_BYTES_MAX).await? else { return Ok(None) };
    codec::decode(&frame).map(Some).map_err(|error| QuicError::malformed(&error))
}

/// Reads the end of a stream if it has arrived. Dropping a stream before its end was read sends `STOP_SENDING`, which
/// costs a datagram and an acknowledgement.
pub(crate) fn read_end(stream: &mut quinn::RecvStream) {
    drop(stream.read_chunk(1, true).now_or_never());
}

/// Reads `length` bytes, or fewer if the stream ends first.
async fn read_up_to(stream: &mut (impl AsyncRead + Unpin + Send), length: usize) -> Result<Vec<u8>, QuicError> {
    // Grow the buffer as data arrives, so that a bogus length cannot force a large allocation.
    let mut bytes = Vec::with_capacity(length.min(UNSEEN_BYTES_MAX));
    let mut part = stream.take(length as u64);
    while part.read_buf(&mut bytes).await.map_err(|error| QuicError::malformed(&error))? > 0 {}
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn only_oversized_or_truncated_frames_fail(bytes: Vec<u8>, length in 0..64_u32, limit in 0..64_usize) {
            let sent = [&length.to_be_bytes()[..], &bytes].concat();
            for cut in [sent.len(), 4, 3, 0] {
                let mut stream = &sent[..cut.min(sent.len())];
                let arrived = stream.len();
                let read = read_frame(&mut stream, limit).now_or_never().expect("all has arrived");
                let length = length as usize;
                match read {
                    Ok(None) => prop_assert_eq!(arrived, 0),
                    Ok(Some(frame)) => {
                        prop_assert!(length <= limit);
                        prop_assert_eq!(&frame[..], &bytes[..length]);
                    }
                    Err(_) => prop_assert!(length > limit || arrived < 4 + length),
                }
            }
        }
    }
}
