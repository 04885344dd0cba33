//! Checks at startup that this release of the game can read rooms saved by an earlier one.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;

use super::{Room, definition::Definition, saved};
use crate::{
    adapter::{AdapterResult, Consistency, DistributedAdapter},
    model::{RoomId, RoomQuery, RoomSnapshot, RoomType},
    room::RoomError,
};

/// Maximum number of rooms to list, oldest first, when looking for a snapshot to check.
const ROOMS_MAX: usize = 32;
/// How long the servers of a release skip the check of a room after it has ended a process.
const SKIPPED_FOR: Duration = Duration::from_hours(24);

/// Startup check that the saved rooms of one room type are still readable.
pub(crate) struct SavedCheck {
    name: String,
    read: Box<dyn Fn(Value) -> Result<(), RoomError> + Send + Sync>,
}

impl SavedCheck {
    pub(crate) fn of<R: Room>(name: &str, definition: Arc<dyn Definition<R>>) -> Self {
        Self { name: name.to_owned(), read: Box::new(move |state| saved::restored(&*definition, state).map(drop)) }
    }

    /// Logs an error if the oldest saved room cannot be read. Startup continues, because the cluster may need this
    /// server for a quorum.
    pub(crate) async fn run(&self, adapter: &dyn DistributedAdapter, release: u64) {
        if let Err(error) = self.check_oldest(adapter, release).await {
            tracing::warn!(room_type = self.name.as_str(), %error, "saved rooms could not be checked");
        }
    }

    async fn check_oldest(&self, adapter: &dyn DistributedAdapter, release: u64) -> AdapterResult<()> {
        let Some(snapshot) = self.oldest_snapshot(adapter).await? else { return Ok(()) };
        // Reading runs game code. If that ends the process, the lock stays held, and later starts survive.
        let key = format!("roomraft:check:{release}:{}", snapshot.room_id);
        let Some(token) = adapter.acquire_lock(&key, SKIPPED_FOR).await? else {
            let room = &snapshot.room_id;
            tracing::info!(%room, "a saved room is not checked: another server is reading it, or crashed doing so");
            return Ok(());
        };
        self.check(snapshot);
        adapter.release_lock(&key, token).await.map(drop)
    }

    fn check(&self, snapshot: RoomSnapshot) {
        let room_type = self.name.as_str();
        let read = catch_unwind(AssertUnwindSafe(|| (self.read)(snapshot.state)));
        if let Err(error) = read.unwrap_or_else(|_| Err(RoomError::Panicked("in `upgrade`".to_owned()))) {
            tracing::error!(
                room_type,
                room = %snapshot.room_id,
                %error,
                "this release cannot read a saved room, so such rooms are parked when it has to restore them: raise \
                 `state_version` (in a script, `stateVersion`) and convert the old state in `upgrade`, or give a new Rust \
                 field `#[serde(default)]`"
            );
        }
    }

    async fn oldest_snapshot(&self, adapter: &dyn DistributedAdapter) -> AdapterResult<Option<RoomSnapshot>> {
        let name = RoomType::new(&self.name)?;
        for room_type in name.registered_forms() {
            let query = RoomQuery { room_type: Some(room_type), limit: Some(ROOMS_MAX), ..RoomQuery::default() };
            let rooms = adapter.rooms(&query, Consistency::Local).await?;
            for room in rooms.iter().filter(|room| room.snapshot_version.is_some()) {
                if !is_on_probation(adapter, &room.room_id).await?
                    && let Some(snapshot) = adapter.load_snapshot(&room.room_id).await?
                {
                    return Ok(Some(snapshot));
                }
            }
        }
        Ok(None)
    }
}

async fn is_on_probation(adapter: &dyn DistributedAdapter, room_id: &RoomId) -> AdapterResult<bool> {
    Ok(adapter.room_details(room_id, Consistency::Local).await?.is_some_and(|details| details.probation.is_some()))
}
