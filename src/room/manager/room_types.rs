//! The room types that this server serves.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::RwLock;

use crate::{
    model::{RoomId, RoomType, RoomTypeSpec},
    room::{JoinError, RoomConfig, RoomHooks},
    util::gather::Gather,
};

pub(super) type Factory = Arc<dyn Fn() -> Box<dyn RoomHooks> + Send + Sync>;

#[derive(Clone)]
pub(super) struct Definition {
    pub(super) config: RoomConfig,
    pub(super) factory: Factory,
}

#[derive(Default)]
pub(super) struct RoomTypes {
    types: RwLock<BTreeMap<RoomType, Definition>>,
    /// Whether the room types have changed since they were last written to the registry.
    pub(super) has_changed: AtomicBool,
    /// The room types that are restricted to matchmaking queues.
    pub(super) queue_types: RwLock<BTreeSet<RoomType>>,
}

impl RoomTypes {
    /// Validates and stores the definition for rooms that are registered under the type `name`.
    pub(super) fn define(&self, name: RoomType, definition: Definition) -> Result<(), String> {
        if let Some(problem) = definition.config.problem() {
            return Err(problem);
        }
        let mut types = self.types.write();
        let is_other_kind =
            |other: &&RoomType| **other != name && (name.kind().has_fixed_id() || other.kind().has_fixed_id());
        if types.keys().filter(is_other_kind).any(|other| other.defined() == name.defined()) {
            return Err("a single room, named rooms and a room type cannot have the same name".to_owned());
        }
        types.insert(name, definition);
        self.has_changed.store(true, Ordering::Release);
        Ok(())
    }

    pub(super) fn definition(&self, room_type: &RoomType) -> Option<Definition> {
        let name = if room_type.kind().has_fixed_id() { room_type.clone() } else { room_type.defined() };
        self.types.read().get(&name).cloned()
    }

    pub(super) fn defines_single(&self, name: &RoomId) -> bool {
        RoomType::of_single(name).is_some_and(|room_type| self.definition(&room_type).is_some())
    }

    /// Returns the type of a single or named room, if this server defines the type. The room need not exist.
    pub(super) fn type_by_name(&self, name: &RoomId) -> Option<RoomType> {
        let room_types = [RoomType::of_single(name), name.type_and_key().map(|(room_type, _)| room_type)];
        room_types.into_iter().flatten().find(|room_type| self.definition(room_type).is_some())
    }

    /// Rejects a room type that is restricted to matchmaking queues.
    pub(super) fn check_open(&self, room_type: &RoomType) -> Result<(), JoinError> {
        let room_type = room_type.defined();
        if self.queue_types.read().contains(&room_type) {
            return Err(JoinError::Invalid(format!(
                "only a queue gives seats in rooms of type {room_type}: use FindMatch"
            )));
        }
        Ok(())
    }

    /// Returns the registry settings of every room type that this server runs, including the types of private rooms.
    pub(super) fn specs(&self) -> BTreeMap<RoomType, RoomTypeSpec> {
        let types = self.types.read();
        let names = |name: &RoomType| {
            [Some(name.clone()), name.private().filter(|_| !name.kind().has_fixed_id())].into_iter().flatten()
        };
        types.iter().flat_map(|(name, of)| names(name).map(|name| (name, of.config.spec()))).gather()
    }
}
