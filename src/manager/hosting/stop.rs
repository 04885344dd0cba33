//! Ends the rooms that a stopping server still has.

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};

use super::Hosting;
use crate::{
    adapter::{AdapterResult, Consistency},
    model::{RoomQuery, RoomState, RoomUpdate, ServerEpoch},
    room::{Ended, RoomHandle, actor::Stop},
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
            self.local.env.tally.unsaved.lock().insert(room.id().clone());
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

    /// Disposes of the rooms that would end once they are empty, and parks all others.
    pub(crate) async fn dispose_rooms(&self) {
        let patience = self.local.options.migration_timeout;
        let deadline = Instant::now() + patience;
        // Repeat until the table is empty: a join that began before the shutdown may still start a room.
        while self.table.len() > 0 {
            let (kept, disposed): (Vec<_>, Vec<_>) =
                self.table.rooms().into_iter().partition(|room| self.is_kept(room));
            for room in &kept {
                room.stop(Stop::Park);
            }
            for room in &disposed {
                room.stop(Stop::Dispose("the server is stopping".to_owned()));
            }
            if !self.end_before(&kept, self.local.env.host.last_saves.stalled_for(patience)).await
                || !self.end_before(&disposed, sleep_until(deadline)).await
            {
                for room in self.table.rooms() {
                    log_limited!(error, room = %room.id(), "a room did not end in time");
                    self.local.env.tally.unsaved.lock().insert(room.id().clone());
                }
                return self.table.abort_all();
            }
            for core in disposed.iter().map(RoomHandle::core) {
                // A graceful stop that this one has cut short must report them.
                if let Some(ended @ Ended::Disposed(_)) = core.ended.get() {
                    self.local.env.tally.state_dropped(core, ended);
                }
            }
        }
    }

    fn is_kept(&self, room: &RoomHandle) -> bool {
        let room_type = &room.core().saved_type;
        let sleeps = self.local.types.definition(room_type).is_some_and(|of| of.may_sleep());
        sleeps || room_type.kind().has_fixed_id() || !room.core().config.auto_dispose
    }

    /// Returns whether all rooms have ended before `limit`, and before the lease is lost.
    async fn end_before(&self, rooms: &[RoomHandle], limit: impl Future<Output = ()>) -> bool {
        tokio::select! {
            biased;
            _ = join_all(rooms.iter().map(RoomHandle::wait_until_ended)) => {}
            () = limit => {}
            () = self.local.lease_lost() => {}
        }
        rooms.iter().all(|room| room.core().gone.is_cancelled())
    }
}
