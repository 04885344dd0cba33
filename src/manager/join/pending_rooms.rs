//! Groups the joins that found no open room, so that each group creates one room and fills it.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicU32, Ordering},
};

use parking_lot::Mutex;
use tokio::{sync::OnceCell, time::Instant};

use crate::model::{Metadata, RoomId, RoomType};

/// The rooms that this server's joins are creating.
#[derive(Default)]
pub(super) struct PendingRooms(Mutex<Vec<Weak<Burst>>>);

/// The running joins that want the same type and metadata.
pub(super) struct Burst {
    room_type: RoomType,
    metadata: Metadata,
    last_group: Mutex<Arc<Group>>,
}

/// The joins that will share one room.
#[derive(Default)]
pub(super) struct Group {
    free_seats: AtomicU32,
    /// The room, and when it was registered or found. The first join sets it; if that fails or is dropped, the next does.
    pub(super) room: OnceCell<(RoomId, Instant)>,
}

impl PendingRooms {
    /// Call this before the search for an open room, whose answer may come after the other joins have ended.
    pub(super) fn burst(&self, room_type: &RoomType, metadata: &Metadata) -> Arc<Burst> {
        let mut bursts = self.0.lock();
        bursts.retain(|burst| burst.strong_count() > 0);
        let is_same = |burst: &Arc<Burst>| burst.room_type == *room_type && burst.metadata == *metadata;
        bursts.iter().filter_map(Weak::upgrade).find(is_same).unwrap_or_else(|| {
            let room_type = room_type.clone();
            let metadata = metadata.clone();
            let burst = Arc::new(Burst { room_type, metadata, last_group: Mutex::default() });
            bursts.push(Arc::downgrade(&burst));
            burst
        })
    }
}

impl Burst {
    /// Adds a join to the last group, or to a new group of `seats`.
    pub(super) fn join_group(&self, seats: u32, search_began: Instant) -> Arc<Group> {
        let mut group = self.last_group.lock();
        let is_over = match group.room.get() {
            // The search would have found this room if it were open.
            Some((_, registered)) => *registered <= search_began,
            // All of its joins have failed.
            None => Arc::strong_count(&group) == 1,
        };
        if is_over || group.is_full() {
            *group = Arc::new(Group { free_seats: seats.into(), room: OnceCell::new() });
        }
        group.free_seats.fetch_sub(1, Ordering::Relaxed);
        Arc::clone(&group)
    }
}

impl Group {
    /// Whether these joins fill a new room by themselves.
    pub(super) fn is_full(&self) -> bool {
        self.free_seats.load(Ordering::Relaxed) == 0
    }
}
