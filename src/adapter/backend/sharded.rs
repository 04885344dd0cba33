//! The calls of a backend whose shards can fail or lose data, one at a time. Only Redis has them.

use std::time::Duration;

use crate::{
    adapter::{AdapterResult, Consistency, LostRoom, Recovery},
    model::{RoomEpoch, RoomId, RoomQuery, RoomRegistration, RoomType, SeatRelease, ServerEpoch, ServerId},
};

calls!(
    shards,
    /// A shard is *stalled* while it is known to take no calls. Work for several shards then goes on without it.
    pub trait ShardedRegistry: Sync {
        /// Whether the room's shard is stalled, or the slot of the key that names that shard.
        async fn is_room_stalled(&self, room_id: &RoomId) -> bool {
            false
        }
        /// Returns once that is so.
        async fn until_stalled(&self, room_id: &RoomId) {
            std::future::pending::<()>().await;
        }
        /// Whether some master answers, but takes no writes.
        fn has_paused_master(&self) -> bool {
            false
        }
        /// Frees seats like `release_seats`, but skips stalled shards. Returns the releases that must be sent again.
        async fn release_reachable(
            &self,
            server: &ServerEpoch,
            all: &[SeatRelease],
        ) -> AdapterResult<Vec<SeatRelease>> {
            self.release_seats(server, all.to_vec()).await.map(|()| Vec::new())
        }
        /// Lists a server's rooms in the shards that answer, and returns whether all have.
        async fn reachable_rooms(&self, server_id: &ServerId) -> AdapterResult<(Vec<RoomRegistration>, bool)> {
            let query = RoomQuery { server_id: Some(server_id.clone()), ..RoomQuery::default() };
            Ok((self.rooms(&query, Consistency::Local).await?, true))
        }
        /// Counts a room's seats, at less cost than a read of its record. Seats that have just expired may still count.
        /// Returns `None` unless the room has this epoch.
        async fn seat_count(&self, room: &RoomEpoch) -> AdapterResult<Option<u32>> {
            let record = self.room(&room.room_id, Consistency::Linearizable).await?;
            Ok(record.filter(|record| record.epoch == room.epoch).map(|record| record.seat_count))
        }

        /// Checks whether writes since the last check are lost, and reports that.
        async fn check_for_loss(&self, room_types: &[RoomType]) {}
        /// Logs and remembers a loss of data.
        fn report_loss(&self, sign: &str) {}
        /// The time since the latest report.
        fn time_since_loss(&self) -> Option<Duration> {
            None
        }
        /// Whether the last owners of lost rooms still get time to store them.
        fn awaits_recoveries(&self) -> bool {
            false
        }
        /// Parks a room that no longer runs here, if the backend has lost it and that provably undoes nothing.
        async fn recover_room(&self, room: &LostRoom) -> AdapterResult<Recovery> {
            Ok(Recovery::Needless)
        }
        /// Gives the caller's copy of a room the original's time of creation, and moves its shard's clock past that time.
        async fn set_created_at(&self, room: &RoomEpoch, created_at: u64) -> AdapterResult<()> {
            Ok(())
        }
    }
);
