//! Counts what passes between a room and a seat without being kept, so that a returning client learns what is missing.
//!
//! Only a room's last save on a server has the counts. After a crash they are unknown.

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::{
    connection::Outgoing,
    recent::{Log, RecentPacket},
};
use crate::util::test_mode::NodeRng;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Counts {
    /// The number of the last `send` that the room has handled; `None` if that is unknown.
    pub(crate) sends: Option<u64>,
    /// Whether that number is only the client's last one, and no later send has come.
    is_assumed: bool,
    /// Whether a client of this seat has counted too.
    pub(in crate::room) is_used: bool,
    pub(in crate::room) live: LiveCounts,
}

/// The game's messages without an id that were meant for a client, which counts those that it gets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LiveCounts {
    binary: u64,
    plain: u64,
    /// Whether they include all since the client's join.
    is_complete: bool,
}

impl Counts {
    pub(in crate::room) const NEW: Self =
        Self { sends: Some(0), is_assumed: false, is_used: false, live: LiveCounts::NEW };

    /// Returns whether the room has yet to handle this `send`. Gaps are those that a gateway has refused.
    pub(in crate::room) fn add_send(&mut self, number: u64) -> bool {
        let is_new = self.sends < Some(number);
        self.sends = self.sends.max(Some(number));
        self.is_assumed &= !is_new;
        is_new
    }

    /// Returns the count that a returning client is told. An unknown one continues from that client's `last_send`, but
    /// stays unknown to a client that has sent nothing since: it may have lost the first answer.
    pub(in crate::room) fn resume_sends(&mut self, last_send: u64) -> Option<u64> {
        self.is_used = true;
        self.is_assumed |= self.sends.is_none();
        let sends = *self.sends.get_or_insert(last_send);
        (!self.is_assumed || sends != last_send).then_some(sends)
    }
}

impl LiveCounts {
    pub(in crate::room) const NEW: Self = Self { binary: 0, plain: 0, is_complete: true };

    pub(crate) fn add(&mut self, message: &Outgoing) {
        match message {
            Outgoing::Binary(_) => self.binary += 1,
            Outgoing::Text(text) => {
                let message_type = text.strip_prefix(r#"[3,"RoomMessage",{"type":""#);
                self.plain += u64::from(message_type.is_some_and(|name| !name.starts_with('$')));
            }
        }
    }

    /// Adds the counts to `$recent`, without the messages that are `still_coming`. A room with a `log` has chosen which
    /// of its plain messages matter.
    pub(crate) fn tell(&mut self, packet: &mut RecentPacket, still_coming: Self, log: Option<&Log>) {
        if !std::mem::replace(&mut self.is_complete, true) && log.is_none_or(Log::has_binary) {
            // No client has this count, so each reports `$missed`, even if the first `$recent` is lost.
            let offset = (NodeRng.random::<u64>() >> 24) + (1 << 32);
            self.binary += offset;
        }
        packet.binary = Some(self.binary - still_coming.binary);
        packet.plain = log.is_none().then(|| self.plain - still_coming.plain);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_count_is_unknown_until_the_client_has_sent_again() {
        let mut counts = Counts::default();
        assert_eq!([5, 5].map(|last_send| counts.resume_sends(last_send)), [None, None], "the first answer was lost");
        assert_eq!(counts.resume_sends(6), Some(5), "the next send was lost");
        assert_eq!(counts.resume_sends(0), Some(5), "a new client numbers above it");
        assert_eq!([5, 6].map(|number| counts.add_send(number)), [false, true]);
        assert_eq!(counts.resume_sends(6), Some(6));
    }
}
