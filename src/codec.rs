//! Encodes records and frames as bytes, and decodes them.
//!
//! No other module knows the encoding: a version byte, then bincode, with a size limit on every decode. The encoding is
//! meant to be replaceable, since bincode 2 is no longer developed. Nothing here panics on untrusted input.

use std::io::{self, Write};

use bincode::{
    BorrowDecode,
    de::{
        BorrowDecoder, Decoder as _, DecoderImpl,
        read::{Reader, SliceReader},
    },
    error::{DecodeError, EncodeError},
    serde::BorrowCompat,
};
use serde::{Deserialize, Serialize};

/// The default version byte, which precedes each encoded value.
const VERSION: u8 = 1;

/// Size limit of a decoded value, in bytes. It far exceeds any record or frame, yet prevents memory exhaustion.
const DECODE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum ratio of decoded to encoded size: a small `u128` is encoded in one byte.
const EXPANSION_MAX: usize = 16;

/// Why bytes cannot be decoded, or a value cannot be encoded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CodecError {
    /// The input is empty and lacks even the version byte.
    #[error("the encoding is empty")]
    Empty,
    /// The version byte differs from the expected version.
    #[error("the encoding has version {found}, this program reads version {VERSION}")]
    Version {
        /// The version byte found.
        found: u8,
    },
    /// Extra bytes follow the encoded value.
    #[error("further bytes follow the encoded value")]
    Trailing,
    /// The bytes are not a valid encoding of the type.
    #[error("malformed encoding: {0}")]
    Malformed(#[from] DecodeError),
    /// A value that cannot be encoded.
    #[error("cannot encode: {0}")]
    Unencodable(#[from] EncodeError),
}

/// A function for tests that decodes untrusted bytes and re-encodes the result. Returns `None` if decoding fails.
#[cfg(feature = "internals")]
pub(crate) type Decoder = fn(&[u8]) -> Option<Vec<u8>>;

/// The [`Decoder`] for JSON messages between servers.
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) fn json_decoder<T: Serialize + serde::de::DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
    serde_json::to_vec(&serde_json::from_slice::<T>(bytes).ok()?).ok()
}

fn config() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<DECODE_BYTES_MAX>()
}

/// Encodes a value.
///
/// # Errors
/// [`CodecError::Unencodable`] if serializing `value` fails.
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    encode_version(VERSION, value)
}

/// Encodes a value with an explicit version byte. Use a new version when a type changes, so that older programs reject
/// the value instead of misreading it.
///
/// # Errors
/// [`CodecError::Unencodable`] if serializing `value` fails.
pub(crate) fn encode_version<T: Serialize>(version: u8, value: &T) -> Result<Vec<u8>, CodecError> {
    // Counting the size first is cheaper than growing the vector, and leaves no unused capacity in it.
    let mut bytes = Vec::with_capacity(encoded_size(value)?);
    write(version, value, &mut bytes)?;
    Ok(bytes)
}

/// Encodes a value like [`encode`], directly into `writer` and without a buffer of its own.
///
/// # Errors
/// The writer's error, or `InvalidData` if serializing `value` fails. Part of the value may have been written.
pub(crate) fn encode_into<T: Serialize, W: Write>(value: &T, writer: &mut W) -> io::Result<()> {
    write(VERSION, value, writer).map_err(|error| match error {
        EncodeError::Io { inner, .. } => inner,
        other => io::Error::new(io::ErrorKind::InvalidData, other),
    })
}

/// Appends fields to an encoded struct, and gives it a new version byte.
pub(crate) fn append<T: Serialize>(encoded: &mut Vec<u8>, version: u8, fields: &T) -> Result<(), CodecError> {
    *encoded.first_mut().ok_or(CodecError::Empty)? = version;
    bincode::serde::encode_into_std_write(fields, encoded, config())?;
    Ok(())
}

fn write<T: Serialize, W: Write>(version: u8, value: &T, writer: &mut W) -> Result<(), EncodeError> {
    writer.write_all(&[version]).map_err(|inner| EncodeError::Io { inner, index: 0 })?;
    bincode::serde::encode_into_std_write(value, writer, config()).map(drop)
}

/// Returns the length that the output of [`encode`] would have, without allocating the output.
///
/// # Errors
/// [`CodecError::Unencodable`] if serializing `value` fails.
pub(crate) fn encoded_size<T: Serialize>(value: &T) -> Result<usize, CodecError> {
    let mut counter = bincode::enc::write::SizeWriter::default();
    bincode::serde::encode_into_writer(value, &mut counter, config())?;
    Ok(counter.bytes_written + 1)
}

/// Decodes one value, which must take up all of `bytes` and may borrow from them.
///
/// # Errors
/// Any [`CodecError`] except `Unencodable`; never panics.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, CodecError> {
    decode_version(VERSION, bytes)
}

/// The version byte of an encoded value, if there is one.
pub(crate) fn version_of(bytes: &[u8]) -> Option<u8> {
    bytes.first().copied()
}

/// Decodes a value that was encoded by [`encode_version`] with this version.
///
/// # Errors
/// As [`decode`].
pub(crate) fn decode_version<'a, T: Deserialize<'a>>(version: u8, bytes: &'a [u8]) -> Result<T, CodecError> {
    match bytes {
        [] => Err(CodecError::Empty),
        [found, rest @ ..] if *found == version => decode_value(rest),
        [found, ..] => Err(CodecError::Version { found: *found }),
    }
}

/// Encodes a value without a version byte. Games' snapshots hold this encoding, so it must stay readable.
pub(crate) fn encode_value<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    Ok(bincode::serde::encode_to_vec(value, config())?)
}

/// Decodes a value without a version byte.
pub(crate) fn decode_value<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, CodecError> {
    let mut decoder = DecoderImpl::new(SliceReader::new(bytes), config(), ());
    // Limit allocations according to the input size, because bincode trusts a string's length prefix when allocating.
    let most = bytes.len().saturating_mul(EXPANSION_MAX).min(DECODE_BYTES_MAX);
    decoder.claim_bytes_read(DECODE_BYTES_MAX - most)?;
    let BorrowCompat(value) = BorrowCompat::borrow_decode(&mut decoder)?;
    match decoder.borrow_reader().peek_read(1) {
        None => Ok(value),
        Some(_) => Err(CodecError::Trailing),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_a_known_value_is_stable() {
        let bytes = encode(&(300_u64, "room", Some(7_u8))).expect("plain data");
        assert_eq!(bytes, [1, 251, 44, 1, 4, b'r', b'o', b'o', b'm', 1, 7]);
        assert_eq!(encoded_size(&(300_u64, "room", Some(7_u8))).expect("plain data"), bytes.len());
    }

    #[test]
    fn decode_rejects_malformed_input() {
        assert!(matches!(decode::<u8>(&[]), Err(CodecError::Empty)));
        assert!(matches!(decode::<u8>(&[9, 1]), Err(CodecError::Version { found: 9 })));
        assert!(matches!(decode::<u8>(&[1, 1, 1]), Err(CodecError::Trailing)));
        assert!(matches!(decode::<String>(&[1, 253, 255, 255, 255, 255]), Err(CodecError::Malformed(_))));
    }

    #[test]
    fn decodes_values_that_are_much_larger_than_their_encoding() {
        fn survives<T: Serialize + serde::de::DeserializeOwned + PartialEq + std::fmt::Debug>(value: &T) {
            let bytes = encode(value).expect("plain data");
            assert_eq!(decode::<T>(&bytes).expect("whole"), *value);
        }
        survives(&vec![0_u128; 1_000]);
        survives(&vec![(1_i128, Some(2_u64), 'c', String::new()); 1_000]);
        survives(&());
    }
}
