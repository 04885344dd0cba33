//! The ids of reliable messages, and the rules by which a client delivers each once and notices gaps.

use std::{collections::BTreeMap, mem, sync::Arc};

use serde::{Deserialize, Serialize};

/// Identifies a reliable message. A rollback makes a room repeat numbers, so they count only within one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MessageId {
    pub(crate) n: u64,
    /// Chosen at random each time that the room starts on a server.
    pub(crate) run: Arc<str>,
}

/// Which messages a seat has had: reliable ones by their ids, and live ones by their count.
#[derive(Debug, Default)]
pub(crate) struct SeenMessages {
    /// The highest number from each run of the room.
    highest: BTreeMap<Arc<str>, u64>,
    binary: u64,
    plain: u64,
    has_caught_up: bool,
}

impl SeenMessages {
    /// Returns whether the game has yet to get this message.
    pub(crate) fn add(&mut self, id: Option<MessageId>, message_type: &str) -> bool {
        if let Some(id) = id {
            return self.add_id(id);
        }
        self.plain = self.plain.saturating_add((!message_type.starts_with('$')).into());
        true
    }

    /// Counts a binary message of the game.
    pub(crate) fn add_binary(&mut self) {
        self.binary = self.binary.saturating_add(1);
    }

    /// Takes `dropped`, `binary` and `plain` of a `$recent`. Returns whether the game has missed messages. A
    /// spectator's first one says where it begins.
    pub(crate) fn catch_up(
        &mut self,
        dropped: Option<MessageId>,
        [binary, plain]: [Option<u64>; 2],
        is_spectator: bool,
    ) -> bool {
        let counts = (self.binary, self.plain);
        self.binary = binary.unwrap_or(self.binary);
        self.plain = plain.unwrap_or(self.plain);
        let lacks_dropped = dropped.is_some_and(|id| self.add_id(id));
        let is_first = !mem::replace(&mut self.has_caught_up, true);
        (lacks_dropped || counts != (self.binary, self.plain)) && !(is_spectator && is_first)
    }

    fn add_id(&mut self, id: MessageId) -> bool {
        let highest = self.highest.entry(id.run).or_default();
        id.n > mem::replace(highest, id.n.max(*highest))
    }
}
