//! Prepares the creation of a named room while a join or a message is still looking for it.
//!
//! The name key, the servers' records and the room are in different slots, so no script can join these steps. Each line
//! is one round trip:
//!
//! ```text
//! 1  the join or message misses the room in its home
//! 2  the name key and the type's other shards lack it too · no data is lost · the list of servers      this file
//! 3  the name key is reserved · the owner's rooms are counted
//! 4  the room is registered
//!    the owner's rooms are counted again, if its places are scarce                                     `fleet::capacity`
//! 5  the join takes its seat, or the message is sent
//! 6  the owner marks the room as live
//! ```
//!
//! Step 2 reserves nothing, since the game may still refuse the room, and a lost room may need its name.

use futures_util::future::join3;
use tokio::time::Instant;

use super::{core::Core, keys::ShardName, names::is_miss};
use crate::{
    adapter::{AdapterResult, Freshness},
    model::RoomId,
};

impl Core {
    /// Like `in_shard_of`, for a caller that will create a named room if it is missing.
    pub(super) async fn in_shard_or_vacant<T, F: Future<Output = AdapterResult<Option<T>>>>(
        &self,
        room_id: &RoomId,
        attempt: impl Fn(ShardName) -> F,
    ) -> AdapterResult<Option<T>> {
        let home = match self.likely_shard(room_id) {
            // After a raise of the shard count, many rooms that are not in their home exist.
            Some(home) if self.shard_counts.is_settled() => home,
            likely => return self.in_shard_of(room_id, likely, attempt).await,
        };
        let at_home = attempt(home.clone()).await;
        if !is_miss(&at_home) {
            return at_home;
        }
        let elsewhere = Box::pin(self.look_beyond(home, room_id, attempt)).await;
        if is_miss(&elsewhere) { at_home } else { elsewhere }
    }

    /// Goes on after a miss in the room's home, and notes a vacancy if the room is nowhere else either.
    async fn look_beyond<T, F: Future<Output = AdapterResult<Option<T>>>>(
        &self,
        home: ShardName,
        room_id: &RoomId,
        attempt: impl Fn(ShardName) -> F,
    ) -> AdapterResult<Option<T>> {
        let began = Instant::now();
        // The probe must follow the miss, which a loss of data may have caused. The list only fills the cache.
        let (outcome, loss, _) = join3(
            self.in_found_shard(room_id, Some(&home), attempt),
            self.loss_in(&home, &[]),
            self.routing_list(Freshness::Cached),
        )
        .await;
        if is_miss(&outcome) && loss.is_ok_and(|loss| !loss.is_recovering) {
            self.vacancies.note(room_id, home, began, Instant::now());
        } else {
            self.vacancies.forget(room_id);
        }
        outcome
    }

    /// Whether a room can be created in `shard` without another search and probe.
    pub(super) fn take_vacancy(&self, room_id: &RoomId, shard: &ShardName) -> bool {
        self.vacancies.take(room_id, shard, Instant::now()) && !self.has_recent_loss()
    }
}
