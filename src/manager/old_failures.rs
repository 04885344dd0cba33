//! A migration: retries the rooms that have failed before data format 8, which scheduled no retries.
//!
//! The registry has no pause for such a room. One retry is enough: if the room fails again, it gets a pause.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use super::local_server::LocalServer;
use crate::{
    adapter::{AdapterResult, Consistency, DistributedAdapter},
    model::{RoomQuery, RoomRegistration, RoomState},
};

/// Interval for repeating the search after an error.
const PERIOD: Duration = Duration::from_secs(2);

/// Searches once.
pub(super) async fn retry_old_failures(local: Arc<LocalServer>) {
    while retry_all(&*local.adapter).await.is_err_and(|error| error.is_temporary()) {
        sleep(PERIOD).await;
    }
}

async fn retry_all(adapter: &dyn DistributedAdapter) -> AdapterResult<()> {
    let mut surveys = adapter.survey().await?;
    surveys.retain(|survey| survey.failed.count > 0);
    surveys.dedup_by(|one, other| one.room_type == other.room_type);
    for survey in surveys {
        // For a listed type, this leaves out the sleeping rooms.
        let is_private = Some(survey.room_type.kind().is_unlisted());
        let query = RoomQuery { room_type: Some(survey.room_type), is_private, ..RoomQuery::default() };
        let mut rooms = adapter.rooms(&query, Consistency::Local).await?;
        rooms.retain(has_failed);
        for room in rooms {
            let details = adapter.room_details(&room.room_id, Consistency::Linearizable).await?;
            let details = details.filter(|details| details.backoff.pause_ms == 0);
            if details.is_some_and(|details| room.state == RoomState::Parked || details.probation.is_none()) {
                adapter.retry_room(&room.room_id).await?;
            }
        }
    }
    Ok(())
}

fn has_failed(room: &RoomRegistration) -> bool {
    room.server_id.is_none() && room.failure.as_ref().is_some_and(|failure| failure.attempts > 0)
}
