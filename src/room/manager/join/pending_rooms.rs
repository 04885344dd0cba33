//! Groups the joins that found no open room, so that each group creates one room and fills it.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::{sync::OnceCell, time::Instant};

use crate::model::{Metadata, RoomId, RoomType};

/// A group's room, and when it was registered. The first join registers it; if that fails or is dropped, the next does.
type SharedRoom = Arc<OnceCell<(RoomId, Instant)>>;

/// The rooms that this server's joins are creating.
#[derive(Default)]
pub(super) struct PendingRooms(Mutex<Vec<Weak<Burst>>>);

/// The running joins that want the same type and metadata.
pub(super) struct Burst {
    room_type: RoomType,
    metadata: Metadata,
    last_group: Mutex<Group>,
}

#[derive(Default)]
struct Group {
    free_seats: u32,
    room: SharedRoom,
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
    pub(super) fn share_room(&self, seats: u32, search_began: Instant) -> SharedRoom {
        let mut group = self.last_group.lock();
        let is_over = match group.room.get() {
            // The search would have found this room if it were open.
            Some((_, registered)) => *registered <= search_began,
            // All of its joins have failed.
            None => Arc::strong_count(&group.room) == 1,
        };
        if is_over || group.free_seats == 0 {
            *group = Group { free_seats: seats, room: Arc::default() };
        }
        group.free_seats = group.free_seats.saturating_sub(1);
        Arc::clone(&group.room)
    }
}
