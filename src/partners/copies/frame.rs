//! The frames between an owner and its standby, and between a standby and a room's new owner.
//!
//! ```text
//! Kind::Copies   the owner: Updates, Updates, …        the standby: a Receipt for each
//! Kind::Fetch    the new owner: Wanted                 the standby: Offers, then the content of each in a frame
//! ```
//! The new owner closes its stream once it has the copies or no longer needs them. Only then does the standby delete
//! them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    host::standby::SnapshotId,
    model::{Epoch, RoomId},
};

/// The version of a room's copy. Versions compare by epoch, then by the owner's sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Serial {
    pub(super) epoch: Epoch,
    pub(super) number: u64,
}

/// A batch of updates for any number of rooms.
pub(super) type Updates = Vec<(RoomId, Update)>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Update {
    /// A new copy as JSON, with a `delta`.
    PutJson(Put),
    /// The copy must not be used.
    Withdraw,
    /// No more updates follow, so the copy may expire.
    Release,
    /// A new copy in words, with a `word_delta`.
    PutWords(Put),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Put {
    pub(super) serial: Serial,
    pub(super) follows: Vec<SnapshotId>,
    /// Unless this is set, `delta` applies to the room's previous copy on this stream.
    pub(super) is_first: bool,
    pub(super) delta: Bytes,
}

/// The standby's acknowledgement of a batch. Lists the rooms whose copies were rejected.
pub(super) type Receipt = Vec<RoomId>;

/// The requested rooms, each with the id of its snapshot in the registry.
pub(super) type Wanted = Vec<(RoomId, SnapshotId)>;

/// Describes a copy whose content follows in a later frame.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Offer {
    /// The room's index in the request.
    pub(super) position: usize,
    pub(super) serial: Serial,
    /// Time since the owner released the copy or disconnected, in milliseconds.
    pub(super) released_ms: u64,
}

/// Frame decoders, for fuzz tests.
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) const DECODERS: &[(&str, crate::codec::Decoder)] = {
    use crate::codec::{decode, encode};
    &[
        ("copy-updates", |bytes| encode(&decode::<Updates>(bytes).ok()?).ok()),
        ("copy-receipt", |bytes| encode(&decode::<Receipt>(bytes).ok()?).ok()),
        ("copies-wanted", |bytes| encode(&decode::<Wanted>(bytes).ok()?).ok()),
        ("copies-offered", |bytes| encode(&decode::<Vec<Offer>>(bytes).ok()?).ok()),
        ("copy-delta", |bytes| {
            let old = b"[{\"score\":12,\"names\":[\"ada\",\"bob\"]},[],true]";
            Some(super::delta::between(old, &super::delta::apply(old, bytes, 4096)?))
        }),
        ("copy-word-delta", |bytes| {
            let old = b"one two six ten one two red tan ";
            Some(super::word_delta::between(old, &super::word_delta::apply(old, bytes, 4096)?))
        }),
        ("copy-words", |bytes| crate::util::words::to_json(bytes, 4096).map(|_| bytes.to_vec())),
    ]
};
