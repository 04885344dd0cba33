//! Filters for lists of rooms, beyond those of a query.

use std::collections::BTreeSet;

use icu_normalizer::ComposingNormalizerBorrowed;

use super::{RoomId, RoomQuery, RoomRegistration, RoomState};

/// Narrows a [`RoomQuery`], before its `limit` and `offset` apply.
#[derive(Debug, Clone, Default)]
pub struct RoomFilter {
    /// Selects sleeping rooms if `true`, and all others if `false`.
    pub is_asleep: Option<bool>,
    /// Selects rooms that have no owner after a failed restore if `true`, and all others if `false`.
    pub has_failed: Option<bool>,
    /// Selects rooms by their id.
    pub search: Option<IdSearch>,
    /// Leaves out the rooms whose `on_create` has yet to set their metadata.
    pub excludes_new: bool,
}

impl RoomFilter {
    pub(crate) fn matches(&self, room: &RoomRegistration) -> bool {
        self.is_asleep.is_none_or(|wanted| wanted == room.is_asleep())
            && self.has_failed.is_none_or(|wanted| wanted == (room.server_id.is_none() && room.failure.is_some()))
            && self.search.as_ref().is_none_or(|search| search.matches(&room.room_id))
            && !(self.excludes_new && room.state == RoomState::Creating)
    }

    /// Whether no sleeping room can match both this and `query`.
    pub(crate) fn excludes_sleepers(&self, query: &RoomQuery) -> bool {
        self.is_asleep == Some(false)
            || self.has_failed == Some(true)
            || query.is_private == Some(false)
            || query.server_id.is_some()
    }
}

/// A search that needs no more of a room than its id.
#[derive(Debug, Clone)]
pub struct IdSearch {
    lowercase: String,
    /// The same in the normal form of keys.
    normalized: String,
    also: BTreeSet<RoomId>,
}

impl IdSearch {
    /// Matches the rooms whose id or `TYPE:KEY` contains `text` in any case, and those in `also`.
    pub fn new(text: &str, also: BTreeSet<RoomId>) -> Self {
        let lowercase = text.to_lowercase();
        let normalized = ComposingNormalizerBorrowed::new_nfc().normalize(&lowercase).into_owned();
        Self { lowercase, normalized, also }
    }

    pub(crate) fn matches(&self, room_id: &RoomId) -> bool {
        // Any other key can be read in the id.
        let encoded = || room_id.has_encoded_key().then(|| room_id.type_and_key())?;
        room_id.as_str().to_lowercase().contains(&self.lowercase)
            || self.also.contains(room_id)
            || encoded().is_some_and(|(room_type, key)| {
                format!("{}:{key}", room_type.defined()).to_lowercase().contains(&self.normalized)
            })
    }
}
