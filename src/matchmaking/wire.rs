//! What a server and a queue's owner send each other, as JSON text.
//!
//! Messages between servers may be lost. So both directions are numbered within a session, and after a gap the server
//! starts a new session, in which it sends everything again. So a message that cannot be read would be sent for ever: its
//! items are read one by one, and an unreadable one fails alone.

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

pub(super) use super::resume::TicketId;
use super::{Party, resume::ResumeKey, ticket::key};
use crate::{
    model::{EventKind, Metadata, PlayerId, RoomId, RoundTrips, SeatId, ServerId},
    protocol::json_bytes,
    util::log_limit::log_limited,
};

/// A server that has tickets or matches sends a batch at least this often.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(500);
/// The type of the room message that carries a [`Batch`].
pub(super) const BATCH: &str = "$tickets";
/// What a server understands. Version 0 reads no message that has an item of a later version.
pub(super) const VERSION: u32 = 1;
/// A message is full with this many bytes; an event may have 1 MiB.
const MESSAGE_BYTES: usize = 128 * 1024;

/// From a server to the owner.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Batch {
    pub(super) server_id: ServerId,
    #[serde(default)]
    pub(super) version: u32,
    pub(super) session: u64,
    /// 0 starts the session.
    pub(super) serial: u64,
    #[serde(deserialize_with = "readable_updates")]
    pub(super) updates: Vec<Update>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Update {
    Entered(Box<PlayerTicket>),
    /// The player's connection is gone or silent.
    Left(TicketId),
    /// The player wants neither its ticket nor a seat that is held for it. Since version 1.
    Cancelled(TicketId),
    /// A match on this server is new or has changed.
    Running(Box<MatchReport>),
    /// A match no longer runs on this server.
    Ended(RoomId),
    /// A held seat was withdrawn.
    Freed(RoomId, SeatId),
    /// What is left of an `Entered` that the owner cannot read.
    #[serde(skip)]
    Unreadable(TicketId),
}

/// From the owner to a server: the response to each batch, and orders in between.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) session: u64,
    pub(super) serial: u64,
    /// `None` if the owner does not know the session, or has missed a batch.
    pub(super) status: Option<Status>,
    #[serde(deserialize_with = "readable_orders")]
    pub(super) orders: Vec<Order>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Status {
    #[serde(default)]
    pub(super) version: u32,
    pub(super) key: ResumeKey,
    pub(super) players: usize,
    pub(super) expected_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Order {
    Matched(TicketId, RoomId, SeatId),
    Refused(TicketId, Refusal),
    /// Frees a seat in one of the server's matches, whether its player has come or not.
    Withdraw(RoomId, SeatId),
    /// The ticket has had its match. Its player is to wait with a new one.
    Restart(TicketId),
    /// This room was made for a ticket with this account, whether the ticket still waits or not.
    Charge(u64, RoomId),
    /// Frees a seat in one of the server's matches, unless its player has come. Since version 1.
    Free(RoomId, SeatId),
    /// How many members of the ticket's party wait. Since version 1.
    PartyWaits(TicketId, usize),
}

impl Order {
    /// The version that a server needs to get this.
    pub(super) fn version(&self) -> u32 {
        u32::from(matches!(self, Self::Free(..) | Self::PartyWaits(..)))
    }
}

/// Why a ticket has left the queue without a match.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Refusal {
    Full,
    Replaced,
    PartyDisagrees,
    PartyIncomplete,
    PartyHasStarted,
    /// The ticket can get no room, and trying again would not help.
    NoRoom(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct PlayerTicket {
    pub(super) id: TicketId,
    pub(super) waited_ms: u64,
    /// Whether an owner may have had it before.
    pub(super) is_repeated: bool,
    /// Whether it comes from a resume token. Only gateways that know [`Order::Restart`] say so.
    #[serde(default)]
    pub(super) is_resumed: bool,
    /// What its gateway charges its match to. Only gateways that know [`Order::Charge`] name one.
    pub(super) account: Option<u64>,
    pub(super) skill: f64,
    pub(super) region: Option<String>,
    pub(super) round_trips: RoundTrips,
    pub(super) attributes: Metadata,
    pub(super) party: Option<Party>,
    /// The keys of the matches that its client has been in.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) former_rooms: Vec<u64>,
}

/// A match as its server sees it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct MatchReport {
    pub(super) room_id: RoomId,
    pub(super) server_address: String,
    pub(super) label: MatchLabel,
    /// The players who came through the queue, including those who may still reconnect.
    pub(super) seats: Vec<(PlayerId, SeatId)>,
    /// Seats without a player; 0 while the room is locked. Some of them may be held.
    pub(super) free_seats: usize,
    /// The last of those who came through the queue and have left, or were kicked or refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) former: Vec<(PlayerId, SeatId)>,
    /// Whether it still ends if its players do not come.
    #[serde(default)]
    pub(super) is_filling: bool,
}

/// Kept in the metadata of a match's room, so that any later owner of the queue can fill it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct MatchLabel {
    pub(super) queue: String,
    pub(super) skill: f64,
    pub(super) region: Option<String>,
    pub(super) attributes: Metadata,
    /// The [`member_key`] of each player who began it as a member of a party.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) party_members: Vec<u32>,
}

/// Stands for a player as a member of the party with this key.
pub(super) fn member_key(party: u32, player_id: &PlayerId) -> u32 {
    u32::try_from(key(&format!("{party}.{player_id}")) >> 32).unwrap_or(0)
}

/// The kind of the events that carry the [`Reply`]s of a queue.
pub(super) fn reply_kind(queue: &str) -> EventKind {
    EventKind::from_name(&format!("roomraft:queue:{queue}"))
}

/// Divides items among messages; there is at least one.
pub(super) fn in_messages<T: Serialize>(items: Vec<T>) -> Vec<Vec<T>> {
    let (mut messages, mut last, mut bytes) = (Vec::new(), Vec::new(), 0);
    for item in items {
        if bytes >= MESSAGE_BYTES {
            messages.push(std::mem::take(&mut last));
            bytes = 0;
        }
        bytes += json_bytes(&item).unwrap_or(0);
        last.push(item);
    }
    messages.push(last);
    messages
}

fn readable_updates<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Update>, D::Error> {
    #[derive(Deserialize)]
    enum Partial {
        Entered { id: TicketId },
    }

    let unreadable = |item| serde_json::from_str(item).ok().map(|Partial::Entered { id }| Update::Unreadable(id));
    let items = Vec::<&RawValue>::deserialize(deserializer)?;
    Ok(items.into_iter().filter_map(|item| read_item(item).or_else(|| unreadable(item.get()))).collect())
}

fn readable_orders<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Order>, D::Error> {
    Ok(Vec::<&RawValue>::deserialize(deserializer)?.into_iter().filter_map(read_item).collect())
}

fn read_item<T: DeserializeOwned>(item: &RawValue) -> Option<T> {
    let read = serde_json::from_str(item.get());
    read.inspect_err(|error| log_limited!(warn, %error, "an item of a queue's message is left out")).ok()
}

/// What reads these messages, for tests that feed it with bytes of any kind.
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) const DECODERS: &[(&str, crate::codec::Decoder)] = {
    use crate::codec::json_decoder;
    &[
        ("queue-batch", json_decoder::<Batch>),
        ("queue-reply", json_decoder::<Reply>),
        ("match-label", json_decoder::<MatchLabel>),
    ]
};

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unreadable_item_takes_no_other_with_it() {
        let id = |name: &str| json!({ "player_id": name, "entered_us": 5 });
        // As a gateway of an earlier release passes it on.
        let odd = json!({
            "id": id("eve"), "waited_ms": 0, "is_repeated": false, "skill": 0, "round_trips": { "/": 1 }, "attributes": {}
        });
        let updates = json!([{ "Entered": odd }, { "OfALaterRelease": 1 }, { "Left": id("ada") }]);
        let batch = json!({ "server_id": "a", "session": 1, "serial": 0, "updates": updates }).to_string();
        let updates = serde_json::from_str::<Batch>(&batch).unwrap().updates;
        assert!(matches!(updates[..], [Update::Unreadable(_), Update::Left(_)]), "{updates:?}");

        let orders = json!([{ "Refused": [id("eve"), "OfALaterRelease"] }, { "Refused": [id("ada"), "Full"] }]);
        let reply = json!({ "session": 1, "serial": 0, "orders": orders }).to_string();
        let orders = serde_json::from_str::<Reply>(&reply).unwrap().orders;
        assert!(matches!(orders[..], [Order::Refused(_, Refusal::Full)]), "{orders:?}");
    }
}
