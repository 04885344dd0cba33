//! The calls of a backend whose shards can fail or lose data, one at a time. Only Redis has them.

use std::time::Duration;

use async_trait::async_trait;

use super::{AdapterResult, LostRoom, Recovery};
use crate::model::{RoomEpoch, RoomId, RoomRegistration, RoomType, SeatRelease, ServerEpoch, ServerId};

/// A shard is *stalled* while it is known to take no calls. Work for several shards then goes on without it.
#[async_trait]
pub trait ShardedRegistry: Send + Sync {
    /// Whether the room's shard is stalled, or the slot of the key that names that shard.
    async fn is_room_stalled(&self, room_id: &RoomId) -> bool;
    /// Returns once that is so.
    async fn until_stalled(&self, room_id: &RoomId);
    /// Whether some master answers, but takes no writes.
    fn has_paused_master(&self) -> bool;
    /// Frees seats like `release_seats`, but skips stalled shards. Returns the releases that must be sent again.
    async fn release_reachable(&self, server: &ServerEpoch, all: &[SeatRelease]) -> AdapterResult<Vec<SeatRelease>>;
    /// Lists a server's rooms in the shards that answer, and returns whether all have.
    async fn reachable_rooms(&self, server_id: &ServerId) -> AdapterResult<(Vec<RoomRegistration>, bool)>;
    /// Counts a room's seats, at less cost than a read of its record. Seats that have just expired may still count.
    /// Returns `None` unless the room has this epoch.
    async fn seat_count(&self, room: &RoomEpoch) -> AdapterResult<Option<u32>>;

    /// Checks whether writes since the last check are lost, and reports that.
    async fn check_for_loss(&self, room_types: &[RoomType]);
    /// Logs and remembers a loss of data.
    fn report_loss(&self, sign: &str);
    /// The time since the latest report.
    fn time_since_loss(&self) -> Option<Duration>;
    /// Whether the last owners of lost rooms still get time to store them.
    fn awaits_recoveries(&self) -> bool;
    /// Parks a room that no longer runs here, if the backend has lost it and that provably undoes nothing.
    async fn recover_room(&self, room: &LostRoom) -> AdapterResult<Recovery>;
    /// Gives the caller's copy of a room the original's time of creation, and moves its shard's clock past that time.
    async fn set_created_at(&self, room: &RoomEpoch, created_at: u64) -> AdapterResult<()>;
}
