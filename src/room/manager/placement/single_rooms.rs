//! Defines single and named rooms, and resolves joins by room type to single rooms.

use std::sync::Arc;

use super::Placement;
use crate::{
    adapter::Freshness,
    model::{RoomId, RoomRegistration, RoomType},
    room::{
        DistributedRoomManager, InvalidRoomType, JoinError, JoinTarget, RoomConfig, RoomHooks,
        manager::refusal::refusal, single,
    },
};

impl DistributedRoomManager {
    /// Defines a [single room](crate::guide::lasting_rooms#single-rooms): it exists once in the cluster, is created when first needed, and
    /// has its name as its id. `auto_dispose` is ignored.
    ///
    /// # Errors
    /// [`InvalidRoomType`] if the name is not valid or has more than 113 bytes, or an option is out of range.
    pub fn define_single<R: RoomHooks>(
        &self,
        name: &str,
        config: RoomConfig,
        factory: impl Fn() -> R + Send + Sync + 'static,
    ) -> Result<(), InvalidRoomType> {
        let invalid = |problem| InvalidRoomType { room_type: name.to_owned(), problem };
        let room_id = RoomId::new(name).map_err(|error| invalid(error.to_string()))?;
        let room_type = RoomType::of_single(&room_id)
            .ok_or_else(|| invalid("the name of a single room has at most 113 bytes".to_owned()))?;
        self.define_as(room_type, config.auto_dispose(false), Arc::new(move || Box::new(factory()))).map_err(invalid)
    }

    /// Defines a type of [named rooms](crate::guide::lasting_rooms#named-rooms): each key has one room, which is created when first
    /// needed. `auto_dispose` is ignored.
    ///
    /// # Errors
    /// [`InvalidRoomType`] if the name is not valid or has more than 30 bytes, or an option is out of range.
    pub fn define_named<R: RoomHooks>(
        &self,
        room_type: &str,
        config: RoomConfig,
        factory: impl Fn() -> R + Send + Sync + 'static,
    ) -> Result<(), InvalidRoomType> {
        let invalid = |problem| InvalidRoomType { room_type: room_type.to_owned(), problem };
        let name = RoomType::of_named(room_type).map_err(|error| invalid(error.to_string()))?;
        self.define_as(name, config.auto_dispose(false), Arc::new(move || Box::new(factory()))).map_err(invalid)
    }
}

impl Placement {
    /// Returns a single room's record, registering the room if needed. Returns `None` if no server defines it.
    pub(crate) async fn ensure_single(&self, name: &RoomId) -> Result<Option<RoomRegistration>, JoinError> {
        let is_defined = self.local.types.defines_single(name);
        let freshness = if is_defined { Freshness::Current } else { Freshness::Cached };
        match single::ensure(self.local.adapter.as_ref(), name, RoomType::of_single(name), freshness)
            .await
            .map_err(refusal)?
        {
            None if is_defined => {
                Err(JoinError::Unavailable(format!("no server offers the single room {name} yet: try again")))
            }
            record => Ok(record),
        }
    }

    /// If `target` requests a room type whose name belongs to a single room, changes `target` to request the single
    /// room.
    pub(crate) async fn resolve_single(&self, target: &mut JoinTarget) -> Result<(), JoinError> {
        let JoinTarget::Type { room_type, .. } = target else { return Ok(()) };
        if self.local.types.definition(room_type).is_some() {
            return Ok(());
        }
        let name = room_type.as_room_id();
        let Some(registered) = RoomType::of_single(&name) else { return Ok(()) };
        let is_listed = self.local.adapter.is_served(&registered, Freshness::Cached);
        if self.local.types.defines_single(&name) || is_listed.await.map_err(refusal)? {
            *target = JoinTarget::Room(name);
        }
        Ok(())
    }
}
