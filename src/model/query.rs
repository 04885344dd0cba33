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

    /// Returns the conditions that both queries have, without `limit` and `offset`. It matches the rooms of both.
    pub(crate) fn common_with(&self, other: &Self) -> Self {
        fn common<T: PartialEq>(one: Option<T>, other: Option<&T>) -> Option<T> {
            one.filter(|one| Some(one) == other)
        }
        let attributes =
            self.metadata.entries().iter().filter(|(key, value)| other.metadata.value(key) == Some(*value));
        Self {
            room_type: common(self.room_type.clone(), other.room_type.as_ref()),
            server_id: common(self.server_id.clone(), other.server_id.as_ref()),
            has_space: common(self.has_space, other.has_space.as_ref()),
            not_locked: common(self.not_locked, other.not_locked.as_ref()),
            is_private: common(self.is_private, other.is_private.as_ref()),
            metadata: attributes.map(|(key, value)| (key.clone(), value.clone())).collect(),
            limit: None,
            offset: None,
        }
    }

    /// Applies `offset` and `limit`.
    pub(crate) fn page_of<T>(&self, all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        all.into_iter().skip(self.offset.unwrap_or(0)).take(self.limit.unwrap_or(usize::MAX))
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
