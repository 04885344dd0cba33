//! The calls with which the room manager handles faults of single shards.

use std::{future::pending, pin::pin, time::Duration};

use tokio::time::{sleep, timeout};

use super::{
    core::{Core, timed},
    keys::{ShardName, name_base},
    scripts::arguments::{arguments, number},
};
use crate::{
    adapter::{AdapterResult, LostRoom, Recovery, ShardedRegistry},
    model::{RoomEpoch, RoomId, RoomRegistration, RoomType, SeatRelease, ServerEpoch, ServerId},
    util::boxed::boxed,
};

/// The time between two checks for a stall, if each needs a lookup of the room's shard.
const LOOKUP_PAUSE: Duration = Duration::from_millis(500);
/// A lookup at a paused master that takes longer counts as a stall, since other rooms wait for its turn.
const PAUSED_LOOKUP_MAX: Duration = Duration::from_millis(500);

impl Core {
    fn shard_by_id(&self, room_id: &RoomId) -> Option<ShardName> {
        ShardName::in_room_id(room_id).or_else(|| self.likely_shard(room_id))
    }
}

impl ShardedRegistry for Core {
    fn has_paused_master(&self) -> bool {
        self.link().is_ok_and(|link| link.has_paused_master())
    }

    fn report_loss(&self, sign: &str) {
        self.data_loss.report(sign);
    }

    fn time_since_loss(&self) -> Option<Duration> {
        self.data_loss.age()
    }

    fn awaits_recoveries(&self) -> bool {
        self.has_recent_loss()
    }

    boxed!(
        Core,
        async fn is_room_stalled(&self, room_id: &RoomId) -> bool {
            if let Some(shard) = self.shard_by_id(room_id) {
                return self.is_stalled(&shard);
            }
            let Some(link) = self.link().ok().filter(|link| link.access().is_cluster()) else { return false };
            let name = name_base(&self.options.prefix, room_id);
            let lookup = pin!(self.shard_of(room_id));
            let found = if link.is_paused(&name) {
                // Saves and moves only read this key, which a pause allows.
                let Ok(found) = timeout(PAUSED_LOOKUP_MAX, lookup).await else { return true };
                found
            } else if link.is_stalled(&name) {
                return true;
            } else {
                link.unless_stalled(&name, lookup).await
            };
            match found {
                Ok(shard) => shard.is_some_and(|shard| self.is_stalled(&shard)),
                Err(error) => error.is_temporary(),
            }
        },
        async fn until_stalled(&self, room_id: &RoomId) {
            if let Some(shard) = self.shard_by_id(room_id) {
                return self.unless_stalled(&shard, pending()).await.unwrap_or_default();
            }
            loop {
                sleep(LOOKUP_PAUSE).await;
                if self.is_room_stalled(room_id).await {
                    return;
                }
            }
        },
        async fn release_reachable(
            &self,
            server: &ServerEpoch,
            all: &[SeatRelease],
        ) -> AdapterResult<Vec<SeatRelease>> {
            timed(self.release_seats(server, all)).await
        },
        async fn reachable_rooms(&self, server_id: &ServerId) -> AdapterResult<(Vec<RoomRegistration>, bool)> {
            self.rooms_of_server(server_id).await
        },
        async fn seat_count(&self, room: &RoomEpoch) -> AdapterResult<Option<u32>> {
            self.stored_seat_count(room).await
        },
        async fn check_for_loss(&self, room_types: &[RoomType]) {
            self.probe_all(room_types).await;
        },
        async fn recover_room(&self, room: &LostRoom) -> AdapterResult<Recovery> {
            self.recover(room).await
        },
        async fn set_created_at(&self, room: &RoomEpoch, created_at: u64) -> AdapterResult<()> {
            self.change_room("set_created", room, arguments!({ "created": number(created_at) })).await
        }
    );
}
