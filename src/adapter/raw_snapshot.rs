//! Snapshots whose state stays JSON text between a room and its backend.
//!
//! Only adapters without [`Extras`](super::Extras) get a [`RoomSnapshot`].

use std::{fmt::Display, sync::Arc, time::Duration};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{json, value::RawValue};

use super::{AdapterError, AdapterResult};
use crate::{
    model::{RoomId, RoomSnapshot, RoomType, SavedLogins},
    protocol::check_readable,
    registry::{Rejection, SNAPSHOT_BYTES_MAX},
    util::{json_nesting::cut_after, key_order::KeyOrder},
};

/// The notes of a script's state may have so many bytes beyond a snapshot's limit. Authors cannot see or shorten them.
const NOTES_ALLOWANCE_BYTES: usize = 4 << 20;

/// A [`RoomSnapshot`] that is not parsed. Not exported.
#[derive(Debug, Clone)]
pub struct RawSnapshot {
    pub(crate) room_id: RoomId,
    pub(crate) room_type: RoomType,
    pub(crate) content: SnapshotContent,
    pub(crate) version: u64,
    pub(crate) timestamp: u64,
    /// Whether the room stays when it is empty. Not stored.
    pub(crate) stays: bool,
}

/// What a room is restored from. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SnapshotContent {
    /// JSON text.
    pub(crate) state: Arc<str>,
    /// A JSON list of [`PlayerSnapshot`](crate::model::PlayerSnapshot)s.
    pub(crate) players: Arc<str>,
    pub(crate) was_joined: bool,
}

impl SnapshotContent {
    pub(crate) fn bytes(&self) -> usize {
        self.state.len() + self.players.len()
    }

    /// How many of its bytes do not count towards the limit.
    pub(crate) fn uncounted_bytes(&self) -> usize {
        let prefix = r#","scriptNotes":"#;
        let notes = if self.state.contains(prefix) { cut_after(&self.state, prefix).0 } else { None };
        // No backend stores more, whatever the bytes are.
        notes
            .filter(|_| self.bytes() < SNAPSHOT_BYTES_MAX)
            .map_or(0, |notes| (prefix.len() + notes.len()).min(NOTES_ALLOWANCE_BYTES))
    }
}

/// The fields of a stored snapshot.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored<'a> {
    room_id: RoomId,
    room_type: RoomType,
    #[serde(borrow)]
    state: &'a RawValue,
    players: &'a RawValue,
    #[serde(default)]
    was_joined: bool,
    version: u64,
    timestamp: u64,
    logins: Option<&'a RawValue>,
}

impl RawSnapshot {
    pub(crate) fn of(snapshot: &RoomSnapshot) -> AdapterResult<Self> {
        Self::in_order(snapshot, &KeyOrder::Unknown)
    }

    /// Gives the keys of the state this `order`.
    pub(crate) fn in_order(snapshot: &RoomSnapshot, order: &KeyOrder) -> AdapterResult<Self> {
        let RoomSnapshot { was_joined, version, timestamp, .. } = *snapshot;
        let room_id = snapshot.room_id.clone();
        let room_type = snapshot.room_type.clone();
        let state = text(&order.apply(&snapshot.state))?.into();
        let players = text(&snapshot.players)?.into();
        let content = SnapshotContent { state, players, was_joined };
        Ok(Self { room_id, room_type, content, version, timestamp, stays: false })
    }

    pub(crate) fn parse(&self) -> AdapterResult<RoomSnapshot> {
        serde_json::from_slice(&self.encode(&SavedLogins::default(), usize::MAX)?).map_err(unsavable)
    }

    /// Like [`parse`](Self::parse), with the order of the keys in the state.
    pub(crate) fn parse_with_order(&self) -> AdapterResult<(RoomSnapshot, KeyOrder)> {
        Ok((self.parse()?, KeyOrder::of(self.content.state.as_bytes())))
    }

    /// How long the snapshot of a parked room is kept, given the backend's setting. Zero means forever.
    pub(crate) fn ttl(&self, configured: Duration) -> Duration {
        if self.stays || self.room_type.kind().has_fixed_id() { Duration::ZERO } else { configured }
    }

    /// Encodes the snapshot as the JSON of a [`RoomSnapshot`]. Logins are added in an extra field as far as `bytes_max`
    /// allows.
    ///
    /// # Errors
    /// [`AdapterError::TooLarge`] above `bytes_max`; [`Rejection::Invalid`] if decoding the JSON would fail.
    pub(crate) fn encode(&self, logins: &SavedLogins, bytes_max: usize) -> AdapterResult<Bytes> {
        let state = &self.content.state;
        let (head, tail) = self.around_state();
        let bytes = head.len() + state.len() + tail.len() + "}".len();
        let uncounted = self.check_size(bytes, bytes_max)?;
        let field = r#","logins":"#;
        let space = bytes_max.saturating_add(uncounted).min(SNAPSHOT_BYTES_MAX).saturating_sub(bytes + field.len());
        let logins = logins.clone().within(space);
        let logins = if logins.is_empty() { String::new() } else { format!("{field}{}", text(&logins)?) };
        let encoded = Bytes::from([head.as_str(), state, &tail, &logins, "}"].concat());
        check_readable(&encoded[..bytes]).map_err(unsavable)?;
        Ok(encoded)
    }

    /// Fails if an encoding of this snapshot with so many `bytes` is too large. Returns how many of them do not count.
    pub(super) fn check_size(&self, bytes: usize, limit: usize) -> AdapterResult<usize> {
        let uncounted = self.content.uncounted_bytes();
        let bytes = bytes.saturating_sub(uncounted);
        if bytes > limit {
            return Err(AdapterError::TooLarge {
                what: format!("the snapshot of room {}", self.room_id),
                bytes,
                limit,
            });
        }
        Ok(uncounted)
    }

    /// The JSON of a [`RoomSnapshot`], even if no backend would accept it.
    pub(crate) fn to_json(&self) -> String {
        let (head, tail) = self.around_state();
        [head.as_str(), &self.content.state, &tail, "}"].concat()
    }

    /// The size that [`encode`](Self::encode) compares with its limit.
    pub(crate) fn encoded_bytes(&self) -> usize {
        let (head, tail) = self.around_state();
        head.len() + self.content.state.len() + tail.len() + "}".len() - self.content.uncounted_bytes()
    }

    /// The JSON before and after the state, without the logins and the closing brace.
    fn around_state(&self) -> (String, String) {
        let Self {
            room_id, room_type, content: SnapshotContent { players, was_joined, .. }, version, timestamp, ..
        } = self;
        let head = format!(r#"{{"roomId":{},"roomType":{},"state":"#, json!(room_id), json!(room_type));
        let tail =
            format!(r#","players":{players},"wasJoined":{was_joined},"version":{version},"timestamp":{timestamp}"#);
        (head, tail)
    }

    /// Splits an encoded snapshot. Only the restore validates its state. Unreadable logins count as unknown.
    pub(crate) fn decode(room_id: &RoomId, bytes: &[u8]) -> AdapterResult<(Self, SavedLogins)> {
        let damaged = |error: &dyn Display| damaged(room_id, bytes, error);
        let (cut, rest) = cut_after(str::from_utf8(bytes).map_err(|error| damaged(&error))?, r#","state":"#);
        let Stored { room_id, room_type, state, players, was_joined, version, timestamp, logins } =
            serde_json::from_str(&rest).map_err(|error| damaged(&error))?;
        let content =
            SnapshotContent { state: cut.unwrap_or(state.get()).into(), players: players.get().into(), was_joined };
        let logins = logins.and_then(|logins| serde_json::from_str(logins.get()).ok()).unwrap_or_default();
        Ok((Self { room_id, room_type, content, version, timestamp, stays: false }, logins))
    }
}

fn text(value: &impl Serialize) -> AdapterResult<String> {
    serde_json::to_string(value).map_err(unsavable)
}

pub(super) fn unsavable(problem: impl Display) -> AdapterError {
    Rejection::Invalid(format!("the room's state cannot be saved: {problem}")).into()
}

/// Like [`decode_snapshot`], with the order of the keys in the state.
pub(crate) fn decode_with_order(room_id: &RoomId, bytes: &[u8]) -> AdapterResult<(RoomSnapshot, KeyOrder)> {
    Ok((decode_snapshot(room_id, bytes)?, KeyOrder::of(bytes).into_member("state")))
}

/// Decodes a snapshot from JSON.
///
/// # Errors
/// [`AdapterError::Damaged`] if the bytes are not a snapshot.
pub(crate) fn decode_snapshot(room_id: &RoomId, bytes: &[u8]) -> AdapterResult<RoomSnapshot> {
    serde_json::from_slice(bytes).map_err(|error| damaged(room_id, bytes, &error))
}

fn damaged(room_id: &RoomId, bytes: &[u8], error: &dyn Display) -> AdapterError {
    let advice =
        if bytes.starts_with(b"{") { "" } else { "; if a `SnapshotTransform` has encoded it, reading needs it too" };
    AdapterError::Damaged(format!("the snapshot of room {room_id}: {error}{advice}"))
}
