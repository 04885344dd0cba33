//! The JSON messages between a server and a queue's owner.
//!
//! Messages may be lost, so each message has a sequence number within its session. When a number is missing, the server
//! starts a new session and resends everything. If one invalid item made a whole message fail, that message would be
//! resent forever. Each item is therefore decoded separately.

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

pub(super) use super::resume::TicketId;
use super::{Party, resume::ResumeKey, ticket::key};
use crate::{
    model::{Epoch, EventKind, Metadata, PlayerId, RoomId, RoundTrips, SeatId, ServerId},
    protocol::json_bytes,
    util::log_limit::log_limited,
};

/// A server that has tickets or matches sends a batch at least this often.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(500);
/// The type of the room message that carries a [`Batch`].
pub(super) const BATCH: &str = crate::model::internal_events::TICKETS;
/// Size in bytes at which items are split off into a new message. Well below the 1 MiB limit of an event.
const MESSAGE_BYTES: usize = 128 * 1024;

/// A message from a server to the owner.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Batch {
    pub(super) server_id: ServerId,
    pub(super) session: u64,
    /// Sequence number; 0 starts a session.
    pub(super) serial: u64,
    #[serde(deserialize_with = "readable_updates")]
    pub(super) updates: Vec<Update>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Update {
    Entered(Box<PlayerTicket>),
    /// The player has disconnected or stopped responding.
    Left(TicketId),
    /// The player cancelled its ticket, so any seat held for the ticket must be freed.
    Cancelled(TicketId),
    /// A match on this server is new or has changed.
    Running(Box<MatchReport>),
    /// A match no longer runs on this server.
    Ended(RoomId),
    /// A held seat was withdrawn.
    Freed(RoomId, SeatId),
    /// Placeholder for an `Entered` update that could not be decoded, except for its ticket id.
    #[serde(skip)]
    Unreadable(TicketId),
}

/// A message from the queue's owner to a server. Sent in response to a batch, or to deliver a pending [`Order`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) session: u64,
    pub(super) serial: u64,
    /// The queue's status; `None` if the owner does not know the session or has missed a batch.
    pub(super) status: Option<Status>,
    #[serde(deserialize_with = "readable_orders")]
    pub(super) orders: Vec<Order>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Status {
    pub(super) key: ResumeKey,
    pub(super) players: usize,
    pub(super) expected_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Order {
    Matched(TicketId, RoomId, SeatId),
    Refused(TicketId, Refusal),
    /// Frees a seat in one of the server's matches, even if its player has joined.
    Withdraw(RoomId, SeatId),
    /// The ticket was already used for a match, so the gateway must issue a new one.
    Restart(TicketId),
    /// Charges a new room to this quota account, even if the matched player has left the queue.
    Charge(u64, RoomId),
    /// Frees a seat in one of the server's matches, unless its player has joined.
    Free(RoomId, SeatId),
    /// How many members of the ticket's party are waiting.
    PartyWaits(TicketId, usize),
}

/// Why a ticket has left the queue without a match.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Refusal {
    Full,
    Replaced,
    PartyDisagrees,
    PartyIncomplete,
    PartyHasStarted,
    /// No room can be created for the ticket, and a retry would not help.
    NoRoom(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct PlayerTicket {
    pub(super) id: TicketId,
    pub(super) waited_ms: u64,
    /// Whether the ticket is resent or resumed. If so, the queue's current or previous owner may already have seen the
    /// ticket.
    pub(super) is_repeated: bool,
    /// Whether the ticket comes from a resume token.
    #[serde(default)]
    pub(super) is_resumed: bool,
    /// The quota account to charge for the match.
    pub(super) account: Option<u64>,
    pub(super) skill: f64,
    pub(super) region: Option<String>,
    pub(super) round_trips: RoundTrips,
    pub(super) attributes: Metadata,
    pub(super) party: Option<Party>,
    /// Hashed room ids of the client's recent matches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) former_rooms: Vec<u64>,
}

/// The state of a match, as reported by its server.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct MatchReport {
    pub(super) room_id: RoomId,
    pub(super) server_address: String,
    pub(super) label: MatchLabel,
    /// The players who came through the queue, including those who may still reconnect.
    pub(super) seats: Vec<(PlayerId, SeatId)>,
    /// Seats without a player; 0 while the room is locked. Some of them may be held.
    pub(super) free_seats: usize,
    /// The players who most recently left the match or were kicked or rejected, with their seats.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) former: Vec<(PlayerId, SeatId)>,
    /// Whether the match's fill timeout is still pending.
    #[serde(default)]
    pub(super) is_filling: bool,
    /// The room's epoch on the reporting server.
    pub(super) epoch: Epoch,
}

/// Describes a match. Stored in the room's metadata, so that any later owner of the queue can backfill the match.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct MatchLabel {
    pub(super) queue: String,
    pub(super) skill: f64,
    pub(super) region: Option<String>,
    pub(super) attributes: Metadata,
    /// The [`member_key`] of each party member among the initial players.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) party_members: Vec<u32>,
}

/// Hashes a party's key together with a member's player id.
pub(super) fn member_key(party: u32, player_id: &PlayerId) -> u32 {
    u32::try_from(key(&format!("{party}.{player_id}")) >> 32).unwrap_or(0)
}

/// Returns the event kind under which a queue's [`Reply`] messages are published.
pub(super) fn reply_kind(queue: &str) -> EventKind {
    EventKind::from_name(&format!("roomraft:queue:{queue}"))
}

/// Splits items into messages by size. Always returns at least one message.
pub(super) fn in_messages<T: Serialize>(items: Vec<T>) -> Vec<Vec<T>> {
    let mut messages = Vec::new();
    let mut last = Vec::new();
    let mut bytes = 0;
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
    read.inspect_err(|error| log_limited!(warn, %error, "skipped an undecodable item in a queue message")).ok()
}

/// Decoders of these messages, for fuzz tests.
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
    fn message_is_decoded_even_if_one_item_is_invalid() {
        let id = |name: &str| json!({ "player_id": name, "entered_us": 5 });
        // An invalid ticket that a faulty gateway could forward.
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
