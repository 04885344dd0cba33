//! In `dev` mode, a saved room that cannot be restored is dropped. In production, the room and its players wait until a
//! newer version of the game is deployed.

use parking_lot::Mutex;

use crate::model::{RoomEpoch, RoomId};

/// The state of `dev` mode. Remembers why each unrestorable room was dropped, so that its players can be told.
#[derive(Debug, Default)]
pub(crate) struct DevMode {
    dropped: Mutex<Vec<(RoomEpoch, String)>>,
}

impl DevMode {
    /// Logs why a room is dropped, and stores the reason for players who reconnect.
    pub(crate) fn note_dropped(&self, room: RoomEpoch, reason: &str) {
        let advice = "in Rust, a new field needs `#[serde(default)]`";
        tracing::warn!(room = %room.room_id, reason, "dropped a saved room that this build cannot restore ({advice})");
        let told = format!("room {} was dropped, because this build cannot restore it: {reason}", room.room_id);
        self.dropped.lock().push((room, told));
    }

    pub(crate) fn has_dropped(&self, room: &RoomEpoch) -> bool {
        self.dropped.lock().iter().any(|(dropped, _)| dropped == room)
    }

    pub(crate) fn why_dropped(&self, room_id: &RoomId) -> Option<String> {
        self.dropped.lock().iter().rfind(|(room, _)| room.room_id == *room_id).map(|(_, told)| told.clone())
    }
}
