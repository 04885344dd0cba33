//! The room snapshots that are known to be damaged on this node's disk.

use std::{
    collections::BTreeMap,
    io,
    path::Path,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;

use super::pack::SavedRoom;

/// How many damaged rooms the log names at a time. A lost directory may hold a million.
const LOGGED_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(in crate::raft) struct Damage {
    rooms: Mutex<BTreeMap<u64, Weak<SavedRoom>>>,
}

impl Damage {
    /// Records a damaged room snapshot, and returns the error for its reader.
    pub(super) fn note(&self, room: &Arc<SavedRoom>, file: &Path, cause: &str) -> io::Error {
        let mut rooms = self.rooms.lock();
        let file = file.display();
        if rooms.insert(room.index, Arc::downgrade(room)).is_none() && rooms.len() <= LOGGED_MAX {
            tracing::error!(room_id = %room.room_id, %file, cause, "a room's snapshot is damaged on this node's disk");
        }
        let problem = format!("the snapshot of room {} is damaged on disk ({cause})", room.room_id);
        io::Error::new(io::ErrorKind::InvalidData, problem)
    }

    /// Records that a room snapshot is intact. Returns whether it was damaged.
    pub(super) fn clear(&self, room: &SavedRoom) -> bool {
        self.rooms.lock().remove(&room.index).is_some()
    }

    /// Returns those that have not been repaired, replaced or deleted.
    pub(in crate::raft) fn rooms(&self) -> Vec<Arc<SavedRoom>> {
        let mut rooms = self.rooms.lock();
        rooms.retain(|_, room| room.strong_count() > 0);
        rooms.values().filter_map(Weak::upgrade).collect()
    }

    /// Describes the damage for operators.
    pub(in crate::raft) fn problem(&self) -> Option<String> {
        let rooms = self.rooms();
        let first = &rooms.first()?.room_id;
        let others = if rooms.len() > 1 { format!(" (and {} more)", rooms.len() - 1) } else { String::new() };
        Some(format!(
            "the snapshot of room {first}{others} is damaged on disk: if no other node has a copy, import the room \
             from a backup or dispose of it"
        ))
    }
}
