//! Requests from outside, checked so that they name nothing that only servers may name.
//!
//! The registry marks private and single rooms in their type, a queue's room in its id, and a match in its metadata. Whoever
//! could write these marks would have the rights that go with them.

use std::ops::Deref;

use super::{MATCH_LABEL, Metadata, RoomId, RoomType};

/// A value without internal names.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Public<T>(T);

/// What has room types, room ids or rooms' metadata in it.
pub(crate) trait Names {
    fn check_names(&self) -> Result<(), InternalName>;
}

/// To a client, internal types and rooms do not exist.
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
        // A single room can be named as a type.
        if self.is_private() || self.as_room_id().is_queue() { Err(InternalName::Type(self.clone())) } else { Ok(()) }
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
