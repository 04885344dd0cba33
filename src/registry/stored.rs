//! A record as a backend stores it.

use serde::{Deserialize, Serialize};

/// The type of a record, which determines its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RecordKind {
    /// Cluster time and the newest command's index; one record, with an empty key. The built-in backends also keep
    /// requests to services, idempotency keys and endings under this kind, keyed by their ids.
    Header,
    /// A server, keyed by its id.
    Server,
    /// A room and its snapshot metadata, keyed by the room id.
    Room,
    /// A seat, keyed by the room id, a zero byte and the 16-byte seat id.
    Seat,
    /// A lock, keyed by its name.
    Lock,
    /// A proposer's cached replies, keyed by node and incarnation (8 bytes each).
    Proposer,
}

/// A key-value record of a serialized registry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Record {
    /// The type of the record.
    pub kind: RecordKind,
    /// The key, unique among records of this kind.
    #[serde(with = "serde_bytes")]
    pub key: Vec<u8>,
    /// The encoded value.
    #[serde(with = "serde_bytes")]
    pub value: Vec<u8>,
}
