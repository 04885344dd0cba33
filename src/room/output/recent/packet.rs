//! Writes messages with their ids, and `$recent`.

use std::sync::Arc;

use serde::{Deserialize, de::IgnoredAny};
use serde_json::{json, value::RawValue};

use super::kept::{Kept, Message};
use crate::{
    model::PlayerId,
    protocol::{MessageId, message::RECENT},
    room::Outgoing,
};

const PACKET_START: &str = r#"[3,"RoomMessage",{"#;
const PACKET_END: &str = "}]";

#[derive(Debug, Clone, Default)]
pub(crate) struct RecentPacket {
    dropped: Option<MessageId>,
    messages: Vec<Arc<Message>>,
    /// How many binary messages the client should have had.
    pub(in crate::room) binary: Option<u64>,
    /// The same for messages without an id.
    pub(crate) plain: Option<u64>,
    /// In an ending: the last number that a connection of the seat may have had.
    sent: Option<u64>,
}

#[derive(Deserialize)]
struct Written<'a> {
    dropped: Option<MessageId>,
    #[serde(borrow)]
    messages: Vec<&'a RawValue>,
    binary: Option<u64>,
    plain: Option<u64>,
    sent: u64,
}

impl Kept {
    /// Refuses a log that an operator has broken, since clients could not read its `$recent`.
    pub(crate) fn check(&self) -> Result<(), String> {
        let is_broken = |message: &&Arc<Message>| serde_json::from_str::<IgnoredAny>(&message_json(message)).is_err();
        self.messages
            .iter()
            .find(is_broken)
            .map_or(Ok(()), |message| Err(format!("message {} is not JSON", message.id.n)))
    }

    pub(super) fn packet(&self, id: &PlayerId) -> RecentPacket {
        let Some(seat) = self.seats.get(id) else { return RecentPacket::default() };
        RecentPacket::new(self.dropped_for(id, seat), self.messages.iter().filter(|message| message.is_for(id, seat)))
    }
}

impl RecentPacket {
    /// Of several gaps in a row, only the last is named, so that the game gets one `$missed`.
    pub(super) fn new<'a>(dropped: Option<&MessageId>, messages: impl Iterator<Item = &'a Arc<Message>>) -> Self {
        let is_gap = |message: &&Arc<Message>| message.is_gap();
        let mut messages = messages.peekable();
        let mut packet = Self { dropped: dropped.cloned(), ..Self::default() };
        while let Some(gap) = messages.next_if(is_gap) {
            packet.dropped = Some(gap.id.clone());
        }
        while let Some(message) = messages.next() {
            if !(is_gap(&message) && messages.peek().is_some_and(is_gap)) {
                packet.messages.push(Arc::clone(message));
            }
        }
        packet
    }

    pub(super) fn with_sent(self, sent: u64) -> Self {
        Self { sent: Some(sent), ..self }
    }

    /// Counts all messages as dropped. A client that has them reports no gap.
    pub(crate) fn without_messages(&self) -> Self {
        let dropped = self.messages.last().map(|message| &message.id).or(self.dropped.as_ref()).cloned();
        Self { dropped, messages: Vec::new(), ..*self }
    }

    /// Returns `None` if there is nothing to tell.
    pub(crate) fn unless_empty(&self) -> Option<Outgoing> {
        let has_counts = self.binary.max(self.plain) > Some(0);
        (has_counts || self.dropped.is_some() || !self.messages.is_empty()).then(|| self.write())
    }

    pub(crate) fn write(&self) -> Outgoing {
        self.write_with(&self.messages.iter().map(|message| message_json(message)).collect::<Vec<_>>())
    }

    fn write_with(&self, messages: &[String]) -> Outgoing {
        let Self { dropped, binary, plain, sent, .. } = self;
        let fields =
            [("dropped", json!(dropped)), ("binary", json!(binary)), ("plain", json!(plain)), ("sent", json!(sent))];
        let present = fields.into_iter().filter(|(_, value)| !value.is_null());
        let fields: Vec<_> = present.map(|(name, value)| format!(r#""{name}":{value},"#)).collect();
        Outgoing::Text(format!(r#"[3,"{RECENT}",{{{}"messages":[{}]}}]"#, fields.concat(), messages.join(",")).into())
    }
}

/// Rewrites the `$recent` of an ending for a client that cannot skip repetitions. Returns `None` for another packet.
pub(crate) fn without_sent(packet: &Outgoing) -> Option<Outgoing> {
    let Outgoing::Text(text) = Some(packet).filter(|packet| has_ids(packet))? else { return None };
    let (_, _, Written { dropped, messages, binary, plain, sent }): (IgnoredAny, IgnoredAny, _) =
        serde_json::from_str(text).ok()?;
    let mut packet = RecentPacket { dropped, binary, plain, ..RecentPacket::default() };
    let mut unsent = Vec::new();
    for message in messages {
        let id: MessageId = serde_json::from_str(message.get()).ok()?;
        if id.n <= sent {
            packet.dropped = Some(id);
        } else {
            unsent.push(message.get().to_owned());
        }
    }
    Some(packet.write_with(&unsent))
}

fn message_json(Message { id, fields, .. }: &Message) -> String {
    format!(r#"{{"n":{},"run":"{}",{fields}}}"#, id.n, id.run)
}

/// Builds a `RoomMessage` packet.
pub(super) fn with_id(id: &MessageId, fields: &str) -> Outgoing {
    let number = id.n.to_string();
    Outgoing::Text(
        [PACKET_START, r#""n":"#, &number, r#","run":""#, &id.run, r#"","#, fields, PACKET_END].concat().into(),
    )
}

/// Whether a packet is a reliable message, or `$recent`.
pub(in crate::room::output) fn has_ids(packet: &Outgoing) -> bool {
    let Outgoing::Text(text) = packet else { return false };
    text.strip_prefix(r#"[3,""#).is_some_and(|rest| rest.starts_with(RECENT))
        || text.strip_prefix(PACKET_START).is_some_and(|fields| fields.starts_with(r#""n":"#))
}

pub(super) fn fields_of(packet: &Outgoing) -> Option<&str> {
    let Outgoing::Text(text) = packet else { return None };
    text.strip_prefix(PACKET_START)?.strip_suffix(PACKET_END)
}
