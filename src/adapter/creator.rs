//! Registers a room together with the reason for its creation.

use super::{AdapterError, AdapterResult, DistributedAdapter, Sealed};
use crate::{
    model::{NewRoom, RoomRegistration, ServerEpoch},
    registry::Rejection,
};

/// Who creates a room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Creator {
    /// A player's join. The room is removed if it stays unused.
    Join,
    /// The game's own code.
    Game,
}

impl Creator {
    pub(crate) async fn register(
        self,
        adapter: &dyn DistributedAdapter,
        server: &ServerEpoch,
        room: NewRoom,
    ) -> AdapterResult<RoomRegistration> {
        // Do not look behind a wrapper: its `register_room` must see every new room.
        if self == Self::Join
            && let Some(registry) = adapter.roomraft_internal_registry(Sealed)
        {
            match registry.register_unused_room(server, room.clone()).await {
                // The data format may be too old.
                Err(AdapterError::Rejected(Rejection::Invalid(_))) => {}
                registered => return registered,
            }
        }
        adapter.register_room(server, room).await
    }
}
