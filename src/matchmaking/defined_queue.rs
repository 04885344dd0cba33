//! What the gateway's side and the owner of a queue both know of it.

use super::Queue;
use crate::{
    model::{RoomId, RoomType},
    room::DistributedRoomManager,
};

/// A queue as one server has defined it.
pub(super) struct DefinedQueue {
    pub(super) name: String,
    pub(super) options: Queue,
    /// The queue's own single room.
    pub(super) room_id: RoomId,
    pub(super) match_type: RoomType,
    pub(super) manager: DistributedRoomManager,
}
