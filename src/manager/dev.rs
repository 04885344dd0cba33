//! Room operations for the `dev` command.

use serde_json::Value;

use super::{DistributedRoomManager, OrderError};
use crate::{model::RoomId, room::RoomError};

impl DistributedRoomManager {
    /// Enables `dev` mode: saved rooms that cannot be restored are dropped, and operators need no token.
    pub(crate) fn enter_dev_mode(&self) {
        self.parts.local.env.host.dev.get_or_init(crate::host::dev_mode::DevMode::default);
    }

    pub(crate) fn is_dev(&self) -> bool {
        self.parts.local.env.host.dev.get().is_some()
    }

    /// Returns the state that a local room would save now.
    pub(crate) async fn live_state(&self, room_id: &RoomId) -> Result<Value, RoomError> {
        Ok(serde_json::from_str(&self.room(room_id).ok_or(RoomError::Ended)?.inspect().await?.content.state)?)
    }

    /// Saves a local room, and starts it again with the current definition of its type. Its players reconnect, and
    /// its panics no longer count. Returns once the room has taken that definition, or has stayed away for 2 s.
    pub(crate) async fn restart(&self, room: &crate::room::RoomHandle) {
        const RETURN_MAX: std::time::Duration = std::time::Duration::from_secs(2);
        room.core().is_reloading.store(true, std::sync::atomic::Ordering::Relaxed);
        room.stop(crate::room::actor::Stop::Park);
        room.wait_until_ended().await;
        self.parts.local.env.restarts.forget(room.id());
        self.parts.hosting.compare_now.notify_one();
        let is_back = || async { self.room(room.id()).is_some_and(|next| next.core().ended.get().is_none()) };
        self.parts.handovers.wait(Some(tokio::time::Instant::now() + RETURN_MAX), is_back, |is_back| *is_back).await;
    }

    /// Simulates a failover of a local room: a new epoch fences its task, and a new task restores the last snapshot.
    pub(crate) async fn crash(&self, room_id: &RoomId) -> Result<(), OrderError> {
        let running = self.server_epoch().zip(self.room(room_id));
        let (server, room) = running.ok_or_else(|| OrderError::RoomUnknown(room_id.clone()))?;
        self.parts.hosting.claim(&server, room.core().room_epoch()).await?;
        Ok(())
    }
}
