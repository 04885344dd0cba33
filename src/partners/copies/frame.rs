//! What crosses between a server and its standby, and between a standby and a server that takes rooms over.
//!
//! ```text
//! Kind::Copies   the owner: Updates, Updates, …        the standby: a Receipt for each
//! Kind::Fetch    the new owner: Wanted                 the standby: Offers, then the content of each in a frame
//! ```
//! The new owner ends its stream when it has the copies, or wants them no more. Only then does the standby delete them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    model::{Epoch, RoomId},
    room::SnapshotId,
};

/// Orders the copies of one room: by ownership, then by the owner's count of all its copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Serial {
    pub(super) epoch: Epoch,
    pub(super) number: u64,
}

/// The changes of any number of rooms.
pub(super) type Updates = Vec<(RoomId, Update)>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Update {
    /// A new copy. Unless it `is_first`, its delta applies to the last one on this stream.
    Put { serial: Serial, follows: Vec<SnapshotId>, is_first: bool, delta: Bytes },
    /// The copy must not be used.
    Withdraw,
    /// No further copy comes; this one may expire.
    Release,
}

/// The rooms whose copies the standby has not taken.
pub(super) type Receipt = Vec<RoomId>;

/// Rooms, each with the snapshot that the registry has.
pub(super) type Wanted = Vec<(RoomId, SnapshotId)>;

/// A copy that follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Offer {
    /// The room's position among the wanted ones.
    pub(super) position: usize,
    pub(super) serial: Serial,
    /// For how long the copy has had no owner, in milliseconds.
    pub(super) released_ms: u64,
}

/// What reads frames, for tests that feed it with bytes of any kind.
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
    ]
};
