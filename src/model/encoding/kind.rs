//! The kind of a room, which is encoded in its registered type, id and metadata.

use serde::Serialize;

use crate::model::{RoomId, RoomRegistration, RoomType};

/// Type suffix of private rooms. Players cannot request such a type, so they can join these rooms only by id.
const PRIVATE: &str = "$private";
/// Type suffix of single rooms. It ends in `$private`, because they are neither listed nor joined by type.
const SINGLE: &str = "$single$private";
/// Type suffix of named rooms.
pub(in crate::model) const NAMED: &str = "$named$single$private";
/// Id prefix of the room that runs a queue.
const QUEUE: &str = "$queue:";

/// How a room is created, and how players find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RoomKind {
    /// Listed, and joined by type.
    Ordinary,
    /// Joined only by its id or code.
    Private,
    /// The only room of its type.
    Single,
    /// The only room of its type with its key.
    Named,
    /// Created by a queue for certain players.
    Match,
    /// Runs a queue.
    Queue,
}

impl RoomKind {
    /// Whether the room's id follows from its name or key. Such a room is created on first use.
    pub(crate) fn has_fixed_id(self) -> bool {
        matches!(self, Self::Single | Self::Named | Self::Queue)
    }

    /// Whether the room is excluded from players' lists and from joins by type.
    pub(crate) fn is_unlisted(self) -> bool {
        self != Self::Ordinary
    }
}

impl RoomRegistration {
    pub(crate) fn kind(&self) -> RoomKind {
        match self.room_type.kind() {
            RoomKind::Private if self.metadata.queue().is_some() => RoomKind::Match,
            kind => kind,
        }
    }
}

impl RoomId {
    /// Returns the id of the room that runs the queue `name`.
    pub(crate) fn of_queue(name: &str) -> Result<Self, crate::model::InvalidId> {
        Self::new(format!("{QUEUE}{name}"))
    }

    pub(in crate::model) fn is_queue(&self) -> bool {
        self.as_str().starts_with(QUEUE)
    }
}

impl RoomType {
    /// The kind of the rooms that are registered under this type. Matches share the type of private rooms.
    pub(crate) fn kind(&self) -> RoomKind {
        match self.as_str() {
            name if !name.ends_with(PRIVATE) => RoomKind::Ordinary,
            name if name.ends_with(NAMED) => RoomKind::Named,
            name if !name.ends_with(SINGLE) => RoomKind::Private,
            name if name.starts_with(QUEUE) => RoomKind::Queue,
            _ => RoomKind::Single,
        }
    }

    /// The type under which private rooms of this type are registered; `None` if the name would be too long.
    pub(crate) fn private(&self) -> Option<Self> {
        Self::new(format!("{self}{PRIVATE}")).ok()
    }

    /// The type under which the single room of this name is registered; `None` if the name would be too long.
    pub(crate) fn of_single(name: &RoomId) -> Option<Self> {
        Self::new(format!("{name}{SINGLE}")).ok()
    }

    /// All types under which rooms may be registered, if the game defines them under this name.
    pub(crate) fn registered_forms(&self) -> impl Iterator<Item = Self> {
        ["", PRIVATE, SINGLE, NAMED].into_iter().filter_map(move |suffix| Self::new(format!("{self}{suffix}")).ok())
    }

    /// The type as the game defined it, without internal suffixes.
    pub(crate) fn defined(&self) -> Self {
        let name = [NAMED, SINGLE, PRIVATE].into_iter().find_map(|suffix| self.without_suffix(suffix));
        name.unwrap_or_else(|| self.clone())
    }
}
