//! Checks at startup that this release of the game can read rooms saved by an earlier one.

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde_json::Value;

use super::{Room, saved};
use crate::{
    adapter::{AdapterResult, Consistency, DistributedAdapter},
    model::{RoomQuery, RoomSnapshot, RoomType},
    room::RoomError,
};

/// Maximum number of rooms to list, oldest first, when looking for a snapshot to check.
const ROOMS_MAX: usize = 32;

/// Startup check that the saved rooms of one room type are still readable.
#[derive(Debug)]
pub(crate) struct SavedCheck {
    name: String,
    read: fn(Value) -> Result<(), RoomError>,
}

impl SavedCheck {
    pub(crate) fn of<R: Room>(name: &str) -> Self {
        Self { name: name.to_owned(), read: |state| saved::restored::<R>(state).map(drop) }
    }

    /// Logs an error if the oldest saved room cannot be read. Startup continues, because the cluster may need this
    /// server for a quorum.
    pub(crate) async fn run(&self, adapter: &dyn DistributedAdapter) {
        let room_type = self.name.as_str();
        let snapshot = match self.oldest_snapshot(adapter).await {
            Ok(Some(snapshot)) => snapshot,
            Ok(None) => return,
            Err(error) => return tracing::warn!(room_type, %error, "saved rooms could not be checked"),
        };
        let read = catch_unwind(AssertUnwindSafe(|| (self.read)(snapshot.state)));
        if let Err(error) = read.unwrap_or_else(|_| Err(RoomError::Panicked("in `upgrade`".to_owned()))) {
            tracing::error!(
                room_type,
                room = %snapshot.room_id,
                %error,
                "this release cannot read a saved room, so such rooms are parked when it has to restore them: give a new \
                 field `#[serde(default)]`, or raise `state_version` and convert the old state in `upgrade`"
            );
        }
    }

    async fn oldest_snapshot(&self, adapter: &dyn DistributedAdapter) -> AdapterResult<Option<RoomSnapshot>> {
        let name = RoomType::new(&self.name)?;
        for room_type in name.registered_forms() {
            let query = RoomQuery { room_type: Some(room_type), limit: Some(ROOMS_MAX), ..RoomQuery::default() };
            let rooms = adapter.rooms(&query, Consistency::Local).await?;
            for room in rooms.iter().filter(|room| room.snapshot_version.is_some()) {
                if let Some(snapshot) = adapter.load_snapshot(&room.room_id).await? {
                    return Ok(Some(snapshot));
                }
            }
        }
        Ok(None)
    }
}
