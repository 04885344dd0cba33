//! Rejects external requests that use names reserved for servers.
//!
//! The registry marks private and single rooms in the room type, queue rooms in the room id, and matches in the
//! metadata. A client that could forge these markers would gain the corresponding access.

use std::ops::Deref;

use super::{MATCH_LABEL, Metadata, RoomId, RoomType};

/// A value that has been checked to contain no names reserved for servers.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Public<T>(T);

/// A value that contains room types, room ids or room metadata.
pub(crate) trait Names {
    fn check_names(&self) -> Result<(), InternalName>;
}

/// Error for a request that uses a reserved name. To hide internal types and rooms, the text reports them as unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InternalName {
    #[error("room type {0} is not served by any server")]
    Type(RoomType),
    #[error("room {0} does not exist")]
    Room(RoomId),
    #[error("the key {MATCH_LABEL} is reserved for queues: choose another one")]
    MatchLabel,
}

impl<T: Names> Public<T> {
    pub(crate) fn parse(value: T) -> Result<Self, InternalName> {
        value.check_names().map(|()| Self(value))
    }

    pub(crate) fn into_inner(self) -> T {
        self.0
    }
}

impl<T> Deref for Public<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl Names for RoomType {
    fn check_names(&self) -> Result<(), InternalName> {
        // Also reject the id of a queue's room, because clients can pass a single room's id as a room type.
        if self.kind().is_unlisted() || self.as_room_id().is_queue() {
            Err(InternalName::Type(self.clone()))
        } else {
            Ok(())
        }
    }
}

impl Names for RoomId {
    fn check_names(&self) -> Result<(), InternalName> {
        if self.is_queue() { Err(InternalName::Room(self.clone())) } else { Ok(()) }
    }
}

impl Names for Metadata {
    fn check_names(&self) -> Result<(), InternalName> {
        if self.value(MATCH_LABEL).is_some() { Err(InternalName::MatchLabel) } else { Ok(()) }
    }
}

impl<T: Names> Names for Option<T> {
    fn check_names(&self) -> Result<(), InternalName> {
        self.as_ref().map_or(Ok(()), T::check_names)
    }
}
