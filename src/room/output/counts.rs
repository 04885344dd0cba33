//! Counts what passes between a room and a seat without being kept, so that a returning client learns what is missing.
//!
//! Only a room's last save on a server has the counts. After a crash they are unknown.

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::recent::{Log, RecentPacket};
use crate::{
    protocol::{Acknowledgement, SendRange},
    room::Outgoing,
    util::test_mode::NodeRng,
};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Counts {
    /// The number of the last `send` that the room has handled; `None` if that is unknown.
    pub(crate) sends: Option<u64>,
    /// Whether that number is only the client's last one, and no later send has come.
    is_assumed: bool,
    /// The last send that is acknowledged, while later ones are handled but not safe yet.
    #[serde(skip)]
    acknowledged: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    uncertain: Option<SendRange>,
    /// The id of the seat's latest rollback. A client cannot confirm that notice, so each return repeats it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::room) rollback: Option<u64>,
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
    pub(in crate::room) const NEW: Self = Self {
        sends: Some(0),
        is_assumed: false,
        acknowledged: None,
        uncertain: None,
        rollback: None,
        is_used: false,
        live: LiveCounts::NEW,
    };

    /// Returns whether the room has yet to handle this `send`. Those that it skips become uncertain.
    pub(in crate::room) fn add_send(&mut self, number: u64) -> bool {
        if self.sends >= Some(number) {
            return false;
        }
        let before = self.sends.replace(number).unwrap_or(0);
        self.add_uncertain(SendRange::after(before, number.saturating_sub(1)));
        self.acknowledged.get_or_insert(before);
        self.is_assumed = false;
        true
    }

    pub(in crate::room) fn add_uncertain(&mut self, sends: Option<SendRange>) {
        self.uncertain = SendRange::merged(self.uncertain, sends);
    }

    /// Acknowledges the sends up to this one.
    pub(in crate::room) fn acknowledge(&mut self, number: u64) -> Acknowledgement {
        self.acknowledged = Some(number).filter(|number| Some(*number) < self.sends);
        Acknowledgement { handled: Some(number), uncertain: self.uncertain }
    }

    /// Returns what a returning client is told. A lost count continues from that client's `last_send`, but stays unknown
    /// to a client that has sent nothing since: it may have lost the first answer.
    pub(in crate::room) fn resume_sends(&mut self, last_send: u64) -> Acknowledgement {
        self.is_used = true;
        if self.sends.is_none() {
            self.is_assumed = true;
            self.add_uncertain(SendRange::after(0, last_send));
        }
        let sends = *self.sends.get_or_insert(last_send);
        if self.is_assumed && sends == last_send {
            return Acknowledgement::default();
        }
        // Another client has made the later sends, and this one must number its own above them.
        let handled = self.acknowledged.filter(|_| last_send >= sends).unwrap_or(sends);
        Acknowledgement { handled: Some(handled), uncertain: self.uncertain }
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
        let told = [5, 5].map(|last_send| counts.resume_sends(last_send).handled);
        assert_eq!(told, [None, None], "the first answer was lost");
        let expected = Acknowledgement { handled: Some(5), uncertain: Some(SendRange(1, 5)) };
        assert_eq!(counts.resume_sends(6), expected, "the next send was lost, and perhaps a gateway's notice");
        assert_eq!(counts.resume_sends(0).handled, Some(5), "a new client numbers above it");
        assert_eq!([5, 6].map(|number| counts.add_send(number)), [false, true]);
    }

    #[test]
    fn returning_client_keeps_the_sends_that_are_not_safe_yet() {
        let mut counts = Counts::NEW;
        assert!((1..=3).all(|number| counts.add_send(number)));
        counts.acknowledge(1);
        assert_eq!(counts.resume_sends(3).handled, Some(1));
        assert_eq!(counts.resume_sends(0).handled, Some(3), "a new client numbers above them");
        counts.acknowledge(3);
        assert_eq!(counts.resume_sends(3), Acknowledgement { handled: Some(3), uncertain: None });
    }

    #[test]
    fn skipped_sends_are_uncertain() {
        let mut counts = Counts::NEW;
        assert!(counts.add_send(1) && counts.add_send(4));
        assert_eq!(counts.acknowledge(4).uncertain, Some(SendRange(2, 3)));
    }
}
