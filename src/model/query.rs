//! Filters for lists of rooms.

use serde::{Deserialize, Serialize};

use super::{Metadata, RoomRegistration, RoomType, ServerId};

/// A filter for rooms; a room must match every field that is set.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RoomQuery {
    /// Rooms of this type.
    pub room_type: Option<RoomType>,
    /// Rooms that this server owns.
    pub server_id: Option<ServerId>,
    /// Selects rooms with a free seat if `true`, and full rooms if `false`.
    pub has_space: Option<bool>,
    /// Selects unlocked rooms if `true`, and locked rooms if `false`.
    pub not_locked: Option<bool>,
    /// Selects private or sleeping rooms if `true`, and rooms that players may list if `false`.
    pub is_private: Option<bool>,
    /// Rooms that have all these attributes, with equal values.
    pub metadata: Metadata,
    /// Maximum number of rooms to return; unlimited if not set.
    pub limit: Option<usize>,
    /// How many rooms to skip first; 0 if not set.
    pub offset: Option<usize>,
}

impl RoomQuery {
    /// Returns a query for public rooms that have these attributes and can be joined now.
    pub(crate) fn open(room_type: RoomType, metadata: Metadata) -> Self {
        let has_space = Some(true);
        let not_locked = Some(true);
        let is_private = Some(false);
        Self { room_type: Some(room_type), has_space, not_locked, is_private, metadata, ..Self::default() }
    }

    /// Whether a room matches the filter, ignoring `limit` and `offset`.
    pub fn matches(&self, room: &RoomRegistration) -> bool {
        self.room_type.as_ref().is_none_or(|wanted| *wanted == room.room_type)
            && self.server_id.as_ref().is_none_or(|wanted| room.server_id.as_ref() == Some(wanted))
            && self.has_space.is_none_or(|wanted| wanted == room.has_space())
            && self.not_locked.is_none_or(|wanted| wanted != room.is_locked)
            && self.is_private.is_none_or(|wanted| wanted == (room.room_type.kind().is_unlisted() || room.is_asleep()))
            && room.metadata.contains_all(&self.metadata)
    }
}
