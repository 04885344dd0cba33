//! The rooms' interface to their standby, another server that keeps a copy of each room's state.
//!
//! Each copy lists the snapshots that it may be applied to, so a later save by any server invalidates the copy.

use std::{fmt, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::{Value, ser::Formatter};
use tokio::time::Instant;

use crate::{
    model::{KeptLogin, PlayerSnapshot, RoomEpoch, RoomId, RoomSnapshot, SavedLogins},
    room::Player,
};

/// Sends copies of local rooms to the standby, and fetches the copies of rooms that this server takes over.
#[async_trait]
pub(crate) trait Standby: fmt::Debug + Send + Sync {
    /// Whether there is another server to keep copies.
    fn exists(&self) -> bool;
    /// Returns when to send a room's next copy. Times are aligned across rooms, so that their copies are sent together.
    fn next_moment(&self, room_id: &RoomId, period: Duration, earliest: Instant) -> Instant;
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
    /// The JSON array `[state, players, wasJoined]`.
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
    pub(crate) fn of(snapshot: &RoomSnapshot) -> Self {
        Self { version: snapshot.version, timestamp: snapshot.timestamp }
    }
}

/// A player's entry in a standby copy. Older releases ignore the login field.
#[derive(Serialize, Deserialize)]
pub(crate) struct CopiedPlayer {
    #[serde(flatten)]
    player: PlayerSnapshot,
    #[serde(default)]
    login: KeptLogin,
}

impl CopiedPlayer {
    pub(crate) fn all(players: &[Player]) -> Vec<Self> {
        let logins = Player::logins(players);
        players
            .iter()
            .map(|player| Self { player: player.snapshot(), login: logins.on_seat(player.seat_id()) })
            .collect()
    }

    /// Extracts the players' logins from a copy. Returns no logins if the copy cannot be parsed.
    pub(crate) fn logins(content: &[u8]) -> SavedLogins {
        let read = serde_json::from_slice::<(IgnoredAny, Vec<Self>, IgnoredAny)>(content);
        let players = read.map(|(_, players, _)| players).unwrap_or_default();
        SavedLogins::new(players.into_iter().map(|copied| (copied.player.seat_id, copied.login)))
    }
}

/// Replaces a snapshot's content with a copy's. Leaves the snapshot unchanged on error.
pub(crate) fn read_copy(content: &[u8], snapshot: &mut RoomSnapshot) -> serde_json::Result<()> {
    let read: (Value, Vec<PlayerSnapshot>, bool) = serde_json::from_slice(content)?;
    (snapshot.state, snapshot.players, snapshot.was_joined) = read;
    Ok(())
}

/// Appends the same JSON as `serde_json::to_value` would produce, without building a `Value`. Returns whether the JSON
/// contains a null.
pub(crate) fn write_json(value: &impl Serialize, bytes: &mut Vec<u8>) -> serde_json::Result<bool> {
    let mut has_null = false;
    value.serialize(&mut serde_json::Serializer::with_formatter(bytes, AsValue { has_null: &mut has_null }))?;
    Ok(has_null)
}

struct AsValue<'a> {
    has_null: &'a mut bool,
}

impl Formatter for AsValue<'_> {
    fn write_null<W: ?Sized + std::io::Write>(&mut self, writer: &mut W) -> std::io::Result<()> {
        *self.has_null = true;
        writer.write_all(b"null")
    }

    /// Writes an `f32` as an `f64`. The reader parses `f64`, so the shorter `f32` text would yield a different value.
    fn write_f32<W: ?Sized + std::io::Write>(&mut self, writer: &mut W, value: f32) -> std::io::Result<()> {
        self.write_f64(writer, value.into())
    }
}
