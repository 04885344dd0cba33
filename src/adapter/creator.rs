//! Registers a room together with the reason for its creation.

use super::{AdapterResult, DistributedAdapter, Sealed};
use crate::model::{NewRoom, RoomRegistration, ServerEpoch};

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
            && registry.takes_writes().await?
        {
            return registry.register_unused_room(server, room).await;
        }
        adapter.register_room(server, room).await
    }
}
