//! Ends the rooms that a stopping server still has.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Hosting;
use crate::{
    adapter::{AdapterResult, Consistency},
    model::{RoomQuery, RoomState, RoomUpdate, ServerEpoch},
    room::{RoomHandle, actor::Stop},
    util::{log_limit::log_limited, task::join_all},
};

/// How long a room without a majority gets to find that its state is unchanged, and so needs no save.
const CHECK_MAX: Duration = Duration::from_secs(1);

impl Hosting {
    /// Aborts the tasks of the remaining rooms, without running their final hooks. This is normal when a whole cluster
    /// stops, because the last nodes have no quorum and cannot park their rooms.
    pub(crate) async fn abort_rooms(&self) {
        let rooms = self.unsaved_rooms();
        let saved = rooms.iter().map(|room| room.core().gone.run_until_cancelled(room.core().saved_for_stop.wait()));
        let _ = timeout(CHECK_MAX, join_all(saved)).await;
        for room in self.unsaved_rooms() {
            log_limited!(warn, room = %room.id(), "a room could not be moved or parked: changes since its last snapshot are lost");
            self.local.shared.tally.unsaved.lock().insert(room.id().clone());
        }
        self.table.abort_all();
    }

    pub(crate) fn unsaved_rooms(&self) -> Vec<RoomHandle> {
        let mut rooms = self.table.rooms();
        rooms.retain(RoomHandle::is_unsaved);
        rooms
    }

    /// Unregisters this server unless it still owns rooms: they would be disposed of, together with their snapshots.
    pub(crate) async fn unregister_if_roomless(&self, server: &ServerEpoch) -> AdapterResult<()> {
        let query = RoomQuery { server_id: Some(server.server_id.clone()), ..RoomQuery::default() };
        let mut left = 0;
        for room in self.local.adapter.rooms(&query, Consistency::Linearizable).await? {
            // Park rooms that no longer run, such as a room waiting to restart after a panic.
            let has_ended = self.table.room(&room.room_id).is_none();
            let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
            if !has_ended || self.local.adapter.update_room(&room.room_epoch(), parked).await.is_err() {
                left += 1;
            }
        }
        if left == 0 {
            return self.local.adapter.unregister_server(server).await;
        }
        tracing::warn!(rooms = left, "rooms could not be given up: they stay here until the lease ends");
        Ok(())
    }

    /// Parks the single and named rooms and those of types that sleep, and disposes of all other rooms.
    pub(crate) async fn dispose_rooms(&self) {
        let deadline = Instant::now() + self.local.options.migration_timeout;
        // Repeat until the table is empty: a join that began before the shutdown may still start a room.
        while self.table.len() > 0 {
            let rooms = self.table.rooms();
            for room in &rooms {
                let room_type = &room.core().saved_type;
                // The rule is unknown while the type's first room waits for its start.
                let is_saved = room.core().saved_version() > 0;
                let sleeps = self
                    .local
                    .types
                    .definition(room_type)
                    .is_some_and(|of| of.may_sleep() || (is_saved && !of.is_known_to_stay_awake()));
                let is_kept = sleeps || room_type.kind().has_fixed_id();
                room.stop(if is_kept { Stop::Park } else { Stop::Dispose("the server is stopping".to_owned()) });
            }
            for room in &rooms {
                let has_ended = tokio::select! {
                    ended = tokio::time::timeout_at(deadline, room.wait_until_ended()) => ended.is_ok(),
                    () = self.local.lease_lost() => false,
                };
                if !has_ended {
                    log_limited!(error, room = %room.id(), "a room did not end in time");
                    let left = self.table.rooms();
                    self.local.shared.tally.unsaved.lock().extend(left.iter().map(|room| room.id().clone()));
                    self.table.abort_all();
                    return;
                }
            }
        }
    }
}
