//! Knows which messages a seat has had: reliable ones by their ids, and live ones by their count.

use std::mem;

use crate::{
    client::net::{FromRoom, Recent},
    protocol::ReceivedIds,
    state::Compact,
};

#[derive(Debug, Default)]
pub(super) struct SeenMessages {
    ids: ReceivedIds,
    binary: u64,
    plain: u64,
    has_caught_up: bool,
}

impl SeenMessages {
    /// Returns whether the game has yet to get this message.
    pub(super) fn add(&mut self, from_room: &mut FromRoom) -> bool {
        if let Some(id) = from_room.id.take() {
            return self.ids.insert(id);
        }
        self.plain = self.plain.saturating_add((!from_room.message.message_type().starts_with('$')).into());
        true
    }

    pub(super) fn add_binary(&mut self, data: &[u8]) {
        self.binary = self.binary.saturating_add(Compact::of(data).is_none().into());
    }

    /// Takes the id and the counts of a `$recent`. Returns whether the game has missed messages. A spectator's first
    /// one says where it begins.
    pub(super) fn catch_up(&mut self, recent: &Recent, is_spectator: bool) -> bool {
        let counts = (self.binary, self.plain);
        self.binary = recent.binary.unwrap_or(self.binary);
        self.plain = recent.plain.unwrap_or(self.plain);
        let lacks_dropped = recent.dropped.clone().is_some_and(|id| self.ids.insert(id));
        let is_first = !mem::replace(&mut self.has_caught_up, true);
        (lacks_dropped || counts != (self.binary, self.plain)) && !(is_spectator && is_first)
    }
}
