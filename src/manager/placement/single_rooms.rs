//! Defines and registers single and named rooms, and resolves joins by room type to single rooms.

use super::{PendingGuard, Placement};
use crate::{
    adapter::{AdapterError, AdapterResult, Creator, Freshness},
    calls::single,
    manager::{DistributedRoomManager, refusal::refusal},
    model::{RoomId, RoomRegistration, RoomType, ServerRegistration},
    registry::Rejection,
    room::{Hostable, InvalidRoomType, JoinError, JoinTarget, RoomConfig},
};

impl DistributedRoomManager {
    /// Defines a [single room](crate::guide::lasting_rooms#single-rooms): it exists once in the cluster, is created when first needed, and
    /// has its name as its id. `auto_dispose` is ignored.
    ///
    /// # Errors
    /// [`InvalidRoomType`] if the name is not valid or has more than 113 bytes, or an option is out of range.
    pub fn define_single<R: Hostable>(
        &self,
        name: &str,
        config: RoomConfig,
        factory: impl Fn() -> R + Send + Sync + 'static,
    ) -> Result<(), InvalidRoomType> {
        let invalid = |problem| InvalidRoomType { room_type: name.to_owned(), problem };
        let room_id = RoomId::new(name).map_err(|error| invalid(error.to_string()))?;
        let room_type = RoomType::of_single(&room_id)
            .ok_or_else(|| invalid("the name of a single room has at most 113 bytes".to_owned()))?;
        self.define_as(room_type, config.auto_dispose(false), factory).map_err(invalid)
    }

    /// Defines a type of [named rooms](crate::guide::lasting_rooms#named-rooms): each key has one room, which is created when first
    /// needed. `auto_dispose` is ignored.
    ///
    /// # Errors
    /// [`InvalidRoomType`] if the name is not valid or has more than 30 bytes, or an option is out of range.
    pub fn define_named<R: Hostable>(
        &self,
        room_type: &str,
        config: RoomConfig,
        factory: impl Fn() -> R + Send + Sync + 'static,
    ) -> Result<(), InvalidRoomType> {
        let invalid = |problem| InvalidRoomType { room_type: room_type.to_owned(), problem };
        let name = RoomType::of_named(room_type).map_err(|error| invalid(error.to_string()))?;
        self.define_as(name, config.auto_dispose(false), factory).map_err(invalid)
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

    /// Whether any server defines a single room of this name.
    pub(crate) async fn is_single(&self, name: &RoomId) -> Result<bool, JoinError> {
        let Some(registered) = RoomType::of_single(name) else { return Ok(false) };
        let is_listed = self.local.adapter.is_served(&registered, Freshness::Cached);
        Ok(self.local.types.defines_single(name) || is_listed.await.map_err(refusal)?)
    }

    /// Registers a named room for a join, on the server that is expected to have the fewest rooms.
    pub(crate) async fn register_named(&self, name: &RoomId, room_type: &RoomType) -> AdapterResult<RoomRegistration> {
        let adapter = self.local.adapter.as_ref();
        let listed = adapter.server_list(Freshness::Cached).await?;
        let (expected, guard) = {
            let mut forecast = self.named_forecast.lock();
            let expected = forecast.expected(&listed, 1);
            let pending =
                single::candidates(&expected, room_type).first().map(|(first, _)| forecast.begin(&first.server_id, 1));
            (expected, pending.map(|pending| PendingGuard { forecast: &self.named_forecast, pending, owner: None }))
        };
        let record = match single::register(adapter, &expected, name, room_type, Creator::Join).await {
            // The cached list may lack a server that has just started.
            Err(AdapterError::Rejected(Rejection::NoCapacity(_))) => {
                let tried = single::candidates(&listed, room_type);
                let is_new = |server: &&ServerRegistration| {
                    tried.iter().all(|(old, _)| old.server_epoch() != server.server_epoch())
                };
                let new: Vec<_> =
                    adapter.server_list(Freshness::Current).await?.iter().filter(is_new).cloned().collect();
                single::register(adapter, &new, name, room_type, Creator::Join).await?
            }
            outcome => outcome?,
        };
        if let Some(mut guard) = guard {
            guard.owner.clone_from(&record.server_id);
        }
        Ok(record)
    }

    /// If `target` requests a room type whose name belongs to a single room, changes `target` to request the single
    /// room.
    pub(crate) async fn resolve_single(&self, target: &mut JoinTarget) -> Result<(), JoinError> {
        let JoinTarget::Type { room_type, .. } = target else { return Ok(()) };
        if self.local.types.definition(room_type).is_some() {
            return Ok(());
        }
        let name = room_type.as_room_id();
        if self.is_single(&name).await? {
            *target = JoinTarget::Room(name);
        }
        Ok(())
    }
}
