//! The rooms' interface to their standby, another server that keeps a copy of each room's state.
//!
//! Each copy lists the snapshots that it may be applied to, so a later save by any server invalidates the copy.

use std::{fmt, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize, de::Error as _};
use serde_json::value::RawValue;
use tokio::time::Instant;

use crate::{
    adapter::{RawSnapshot, SnapshotContent},
    model::{KeptLogin, PlayerId, RoomEpoch, RoomId, SavedLogins, SeatId},
    registry::limits::SNAPSHOT_BYTES_MAX,
    util::{json_nesting::cut_after, key_order::Ordered, words},
};

/// Sends copies of local rooms to the standby, and fetches the copies of rooms that this server takes over.
#[async_trait]
pub(crate) trait Standby: fmt::Debug + Send + Sync {
    /// Whether there is another server to keep copies.
    fn exists(&self) -> bool;
    /// Whether that server is connected, and has memory for them.
    fn keeps_copies(&self) -> bool;
    /// Returns when to send a room's next copy. Times are aligned across rooms, so that their copies are sent together.
    fn next_moment(&self, room_id: &RoomId, period: Duration, earliest: Instant) -> Instant;
    /// Whether the room's next copy may be in words.
    fn takes_words(&self, room: &RoomEpoch) -> bool;
    /// Replaces a room's copy. Returns `false` if the new copy equals the previous one.
    fn put(&self, room: &RoomEpoch, copy: NewCopy) -> bool;
    /// Deletes a room's copy from the standby.
    fn withdraw(&self, room: &RoomEpoch);
    /// Records that this server no longer runs the room. The standby keeps the copy for a while, for the next owner.
    fn release(&self, room: &RoomEpoch);
    /// Fetches the content of the newest copy that is based on `snapshot`. Each copy can be fetched only once.
    async fn fetch(&self, room_id: &RoomId, snapshot: SnapshotId) -> Option<Bytes>;
}

/// A copy of a room's state, to be sent to the standby.
#[derive(Debug, Clone)]
pub(crate) struct NewCopy {
    /// The snapshots that this copy may be based on. The registry holds one of them.
    pub(crate) follows: Vec<SnapshotId>,
    /// The list `[state, players, wasJoined]`, as JSON or in words.
    pub(crate) content: Bytes,
    /// Time of the first hook call after the previous copy.
    pub(crate) changed_at: Instant,
}

/// Identifies a snapshot. The version alone is ambiguous: a fenced owner, its successor and a new room with the same id
/// may all use the same version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotId {
    pub(crate) version: u64,
    pub(crate) timestamp: u64,
}

impl SnapshotId {
    pub(crate) fn of(snapshot: &RawSnapshot) -> Self {
        Self { version: snapshot.version, timestamp: snapshot.timestamp }
    }
}

/// A player's entry in a standby copy.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CopiedPlayer {
    pub(crate) id: PlayerId,
    pub(crate) seat_id: SeatId,
    pub(crate) data: Ordered,
    #[serde(default)]
    pub(crate) login: KeptLogin,
}

/// Returns a copy of either form as JSON. Malformed words give no bytes, which nobody stores or restores.
pub(crate) fn copy_as_json(copy: &Bytes) -> Bytes {
    if words::is_record(copy) {
        words::to_json(copy, SNAPSHOT_BYTES_MAX).unwrap_or_default().into()
    } else {
        copy.clone()
    }
}

/// Splits a copy's JSON into its content and its players' logins. Unreadable logins count as unknown.
pub(crate) fn read_copy(copy: &[u8]) -> serde_json::Result<(SnapshotContent, SavedLogins)> {
    let (cut, rest) = cut_after(str::from_utf8(copy).map_err(serde_json::Error::custom)?, "[");
    let (state, players, was_joined): (&RawValue, &RawValue, bool) = serde_json::from_str(&rest)?;
    let copied: Vec<CopiedPlayer> = serde_json::from_str(players.get()).unwrap_or_default();
    let logins = SavedLogins::new(copied.into_iter().map(|copied| (copied.seat_id, copied.login)));
    Ok((
        SnapshotContent { state: cut.unwrap_or(state.get()).into(), players: players.get().into(), was_joined },
        logins,
    ))
}
