//! The named rooms that an adapter has just found missing, while Redis showed no loss of data. Pure: time is passed in.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::keys::ShardName;
use crate::model::RoomId;

/// The time that a busy server gets between its search and the creation.
const GRACE: Duration = Duration::from_millis(100);
/// A search that takes longer may have skipped a shard, or spanned a failover.
const AGE_MAX: Duration = Duration::from_secs(1);
/// Limits the vacancies that no creation follows.
const KEPT_MAX: usize = 4_096;

/// Each room's home, and the end of its vacancy.
#[derive(Debug, Default)]
pub(super) struct Vacancies(Mutex<HashMap<RoomId, (ShardName, Instant)>>);

impl Vacancies {
    /// Notes the result of a search from `began` until `now`. It holds for twice that time more, so that a distant
    /// server can read the list of servers first.
    pub(super) fn note(&self, room_id: &RoomId, home: ShardName, began: Instant, now: Instant) {
        let mut kept = self.0.lock();
        if kept.len() >= KEPT_MAX {
            kept.clear();
        }
        kept.insert(room_id.clone(), (home, (began + AGE_MAX).min(now + GRACE.max((now - began) * 2))));
    }

    pub(super) fn forget(&self, room_id: &RoomId) {
        self.0.lock().remove(room_id);
    }

    /// Returns whether the room's vacancy holds in this shard, and ends it.
    pub(super) fn take(&self, room_id: &RoomId, shard: &ShardName, now: Instant) -> bool {
        self.0.lock().remove(room_id).is_some_and(|(home, end)| home == *shard && now < end)
    }
}
