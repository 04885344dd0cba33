//! The calls with which the room manager handles faults of single shards.

use std::{future::pending, time::Duration};

use super::{
    core::{Core, timed},
    keys::ShardName,
};
use crate::{
    adapter::{AdapterResult, LostRoom, Recovery, ShardedRegistry},
    model::{RoomEpoch, RoomId, RoomRegistration, RoomType, SeatRelease, ServerEpoch, ServerId},
    util::boxed::boxed,
};

impl ShardedRegistry for Core {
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
        async fn until_stalled(&self, room_id: &RoomId) {
            match ShardName::in_room_id(room_id).or_else(|| self.likely_shard(room_id)) {
                Some(shard) => self.unless_stalled(&shard, pending()).await.unwrap_or_default(),
                None => pending().await,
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
        }
    );
}
