//! The ids of reliable messages, and the rule by which a client delivers each once.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

/// Identifies a reliable message. A rollback makes a room repeat numbers, so they count only within one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MessageId {
    pub(crate) n: u64,
    /// Chosen at random each time that the room starts on a server.
    pub(crate) run: Arc<str>,
}

/// The highest number that a client has received from each run of its room.
#[derive(Debug, Default)]
pub(crate) struct ReceivedIds(BTreeMap<Arc<str>, u64>);

impl ReceivedIds {
    /// Records an id, and returns whether it is new.
    pub(crate) fn insert(&mut self, id: MessageId) -> bool {
        let highest = self.0.entry(id.run).or_default();
        let is_new = id.n > *highest;
        *highest = id.n.max(*highest);
        is_new
    }
}
