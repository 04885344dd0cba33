//! Invariants that every decoder must satisfy for any input.

use roomraft::{
    codec,
    internals::{Attribute, Decoder, Hello},
    model::{DistributedEvent, PlayerSnapshot},
    registry::{Command, Record, Registry},
};
use serde::{Serialize, de::DeserializeOwned};

/// Base memory allowance of a decoder, in bytes. Libraries preallocate some memory.
const MEMORY_MIN: u64 = 2 * 1024 * 1024;
/// Additional allowance per input byte. Parsed JSON is far larger than its text.
const MEMORY_PER_BYTE: u64 = 500;

/// All decoders of untrusted input, by name.
pub(crate) fn decoders() -> Vec<(&'static str, Decoder)> {
    let public: [(&str, Decoder); 6] = [
        ("hello", value::<Hello>),
        ("registry-image", image),
        ("registry-commands", commands),
        ("event", event),
        ("partner-attribute", json::<Attribute>),
        ("copy-content", json::<(serde_json::Value, Vec<PlayerSnapshot>, bool)>),
    ];
    roomraft::internals::decoders().chain(public).collect()
}

/// Runs a decoder on `bytes`.
///
/// # Panics
/// If the decoder panics, uses too much memory, or its output does not round-trip.
pub(crate) fn check(name: &str, decode: Decoder, bytes: &[u8]) {
    let mut encoded = None;
    let used = allocation_counter::measure(|| encoded = decode(bytes)).bytes_max;
    let most = MEMORY_MIN + MEMORY_PER_BYTE * bytes.len() as u64;
    let length = bytes.len();
    assert!(used <= most, "{name}: {length} bytes of input took {used} bytes of memory, at most {most} are allowed");
    if let Some(encoded) = encoded {
        let again = decode(&encoded).expect("what was encoded can be decoded");
        assert_eq!(again.escape_ascii().to_string(), encoded.escape_ascii().to_string(), "{name}");
    }
}

fn value<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
    codec::encode(&codec::decode::<T>(bytes).ok()?).ok()
}

fn json<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
    serde_json::to_vec(&serde_json::from_slice::<T>(bytes).ok()?).ok()
}

/// Decodes an event in the Redis format. Events carry messages between managers, such as kicks.
fn event(bytes: &[u8]) -> Option<Vec<u8>> {
    let event = DistributedEvent::from_json(&serde_json::from_slice(bytes).ok()?).ok()?;
    Some(event.to_json().to_string().into_bytes())
}

fn image(bytes: &[u8]) -> Option<Vec<u8>> {
    let registry = Registry::restore(codec::decode::<Vec<Record>>(bytes).ok()?).ok()?;
    codec::encode(&registry.records().collect::<Vec<_>>()).ok()
}

/// Checks that the registry can be saved and restored after any command sequence.
fn commands(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut registry = Registry::default();
    for command in codec::decode::<Vec<Command>>(bytes).ok()? {
        registry.apply(&command);
    }
    let records: Vec<Record> = registry.records().collect();
    let restored = Registry::restore(records.clone()).expect("a registry can be restored");
    assert_eq!(restored.records().collect::<Vec<_>>(), records);
    None
}
