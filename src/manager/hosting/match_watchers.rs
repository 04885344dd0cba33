//! Notifies a matchmaking queue when one of its matches starts on this server.

use std::collections::HashMap;

use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::{
    model::{RoomRegistration, RoomState},
    room::RoomHandle,
};

/// A match that has started on this server.
pub(crate) struct StartedMatch {
    pub(crate) room: RoomHandle,
    /// Whether the match was newly created rather than restored.
    pub(crate) is_new: bool,
}

#[derive(Default)]
pub(crate) struct MatchWatchers(Mutex<HashMap<String, mpsc::UnboundedSender<StartedMatch>>>);

impl MatchWatchers {
    pub(crate) fn watch(&self, queue: &str) -> mpsc::UnboundedReceiver<StartedMatch> {
        let (sender, matches) = mpsc::unbounded_channel();
        self.0.lock().insert(queue.to_owned(), sender);
        matches
    }

    pub(super) fn announce(&self, record: &RoomRegistration, room: &RoomHandle) {
        if let Some(queue) = record.metadata.queue()
            && let Some(watcher) = self.0.lock().get(queue)
        {
            // The receiver is gone once the server has stopped.
            let _ = watcher.send(StartedMatch { room: room.clone(), is_new: record.state == RoomState::Creating });
        }
    }
}
