//! The cluster events that subscribers receive.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use super::{PlayerId, RoomId, ServerId};

/// The position of a registry event in the total order that all servers share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Revision {
    /// The index of the command that caused the event, starting at 1.
    pub index: u64,
    /// The position among that command's events, starting at 0.
    pub ordinal: u32,
}

/// The kind of an event. Serialized as a name such as `room:created`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum EventKind {
    /// A server has registered, or has stopped draining: `server:online`.
    ServerOnline,
    /// A server has unregistered, or was declared dead: `server:offline`.
    ServerOffline,
    /// A server has begun to drain: `server:draining`.
    ServerDraining,
    /// A room was registered: `room:created`. Its `on_create` may still be running.
    RoomCreated,
    /// A room was removed: `room:disposed`.
    RoomDisposed,
    /// A room's metadata, `max_players` or state has changed: `room:updated`.
    RoomUpdated,
    /// A room was closed to new players: `room:locked`.
    RoomLocked,
    /// A room was opened to new players again: `room:unlocked`.
    RoomUnlocked,
    /// A message was sent to a room: `room:message`.
    RoomMessage,
    /// A room has a new owner, after a move or a failover: `room:migrated`.
    RoomMigrated,
    /// A player has taken a seat: `player:joined`.
    PlayerJoined,
    /// A player has lost a seat: `player:left`.
    PlayerLeft,
    /// A kind that the application defines.
    Custom(String),
}

const NAMES: [(EventKind, &str); 12] = [
    (EventKind::ServerOnline, "server:online"),
    (EventKind::ServerOffline, "server:offline"),
    (EventKind::ServerDraining, "server:draining"),
    (EventKind::RoomCreated, "room:created"),
    (EventKind::RoomDisposed, "room:disposed"),
    (EventKind::RoomUpdated, "room:updated"),
    (EventKind::RoomLocked, "room:locked"),
    (EventKind::RoomUnlocked, "room:unlocked"),
    (EventKind::RoomMessage, "room:message"),
    (EventKind::RoomMigrated, "room:migrated"),
    (EventKind::PlayerJoined, "player:joined"),
    (EventKind::PlayerLeft, "player:left"),
];

impl EventKind {
    /// The name on the wire.
    pub fn name(&self) -> &str {
        match self {
            Self::Custom(name) => name,
            known => NAMES.iter().find(|(kind, _)| kind == known).map_or("", |(_, name)| name),
        }
    }

    /// Parses a name. Returns [`EventKind::Custom`] if the name is unknown.
    pub fn from_name(name: &str) -> Self {
        let known = NAMES.iter().find(|(_, known)| *known == name);
        known.map_or_else(|| Self::Custom(name.to_owned()), |(kind, _)| kind.clone())
    }
}

impl EventKind {
    /// Every kind except [`EventKind::Custom`].
    pub(crate) fn predefined() -> impl Iterator<Item = Self> {
        NAMES.into_iter().map(|(kind, _)| kind)
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for EventKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for EventKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::from_name(&String::deserialize(deserializer)?))
    }
}

/// The payload of an event. Most payloads of the registry are typed, so that no JSON is built unless a
/// subscriber needs it; [`DistributedEvent::to_json`] returns the JSON form.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum EventPayload {
    /// No payload.
    None,
    /// Why a server went offline or a room was disposed of.
    Reason(String),
    /// A message for a room.
    Message {
        /// The message type.
        message_type: String,
        /// The message data.
        data: Value,
        /// The sending or receiving player, if the message concerns only one.
        player_id: Option<PlayerId>,
    },
    /// A room got a new owner.
    Migrated {
        /// The former owner, if it had one.
        from_server: Option<ServerId>,
        /// The new owner.
        to_server: ServerId,
    },
    /// The player that joined or left.
    Player(PlayerId),
    /// Any other JSON, such as the payloads of the application's own events.
    Json(Value),
}

/// A cluster event.
#[derive(Debug, Clone, PartialEq)]
pub struct DistributedEvent {
    /// The kind of event.
    pub kind: EventKind,
    /// The server that published the event or is its subject; `None` for a room without an owner.
    pub server_id: Option<ServerId>,
    /// The room that the event is about.
    pub room_id: Option<RoomId>,
    /// The payload, which depends on the kind.
    pub payload: EventPayload,
    /// The time in milliseconds: cluster time for registry events, the publisher's wall clock for others.
    pub timestamp: u64,
    /// The position in the cluster-wide order; `None` for events that do not come from the registry.
    pub revision: Option<Revision>,
}

impl DistributedEvent {
    /// The JSON form: `{type, serverId, roomId?, payload, timestamp}`, and `revision` if there is one.
    pub fn to_json(&self) -> Value {
        let mut object = json!({
            "type": self.kind.name(),
            "serverId": self.server_id,
            "payload": self.payload_json(),
            "timestamp": self.timestamp,
        });
        if let Some(room_id) = &self.room_id {
            object["roomId"] = json!(room_id);
        }
        if let Some(revision) = self.revision {
            object["revision"] = json!(revision);
        }
        object
    }

    /// Reads the JSON form.
    ///
    /// # Errors
    /// [`InvalidEvent`] if a field is missing or does not fit the kind.
    pub fn from_json(value: &Value) -> Result<Self, InvalidEvent> {
        let wire: Wire = serde_json::from_value(value.clone()).map_err(|error| InvalidEvent(error.to_string()))?;
        let payload = EventPayload::from_json(&wire.kind, wire.payload)?;
        Ok(Self {
            kind: wire.kind,
            server_id: wire.server_id,
            room_id: wire.room_id,
            payload,
            timestamp: wire.timestamp,
            revision: wire.revision,
        })
    }

    fn payload_json(&self) -> Value {
        match &self.payload {
            EventPayload::None => json!({}),
            EventPayload::Reason(reason) => json!({ "serverId": self.server_id, "reason": reason }),
            EventPayload::Message { message_type, data, player_id } => {
                let mut object = json!({ "messageType": message_type, "data": data });
                if let Some(player_id) = player_id {
                    object["playerId"] = json!(player_id);
                }
                object
            }
            EventPayload::Migrated { from_server, to_server } => {
                json!({ "fromServer": from_server, "toServer": to_server })
            }
            EventPayload::Player(player_id) => json!({ "playerId": player_id }),
            EventPayload::Json(value) => value.clone(),
        }
    }
}

/// The error returned when JSON does not describe a valid event.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not an event: {0}")]
pub struct InvalidEvent(String);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Wire {
    #[serde(rename = "type")]
    kind: EventKind,
    server_id: Option<ServerId>,
    room_id: Option<RoomId>,
    #[serde(default)]
    payload: Value,
    timestamp: u64,
    revision: Option<Revision>,
}

#[derive(Deserialize)]
struct WireReason {
    reason: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WireMessage {
    message_type: String,
    data: Value,
    player_id: Option<PlayerId>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WireMove {
    from_server: Option<ServerId>,
    to_server: ServerId,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WirePlayer {
    player_id: PlayerId,
}

impl EventPayload {
    fn from_json(kind: &EventKind, payload: Value) -> Result<Self, InvalidEvent> {
        let is_empty = payload.is_null() || payload.as_object().is_some_and(serde_json::Map::is_empty);
        if is_empty {
            return Ok(Self::None);
        }
        let read = match kind {
            EventKind::ServerOffline | EventKind::RoomDisposed => {
                serde_json::from_value(payload).map(|WireReason { reason }| Self::Reason(reason))
            }
            EventKind::RoomMessage => serde_json::from_value(payload)
                .map(|WireMessage { message_type, data, player_id }| Self::Message { message_type, data, player_id }),
            EventKind::RoomMigrated => serde_json::from_value(payload)
                .map(|WireMove { from_server, to_server }| Self::Migrated { from_server, to_server }),
            EventKind::PlayerJoined | EventKind::PlayerLeft => {
                serde_json::from_value(payload).map(|WirePlayer { player_id }| Self::Player(player_id))
            }
            _ => Ok(Self::Json(payload)),
        };
        read.map_err(|error| InvalidEvent(format!("the payload of {kind}: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: EventKind, payload: EventPayload) -> DistributedEvent {
        DistributedEvent {
            kind,
            server_id: ServerId::new("a").ok(),
            room_id: RoomId::new("arena-1").ok(),
            payload,
            timestamp: 7,
            revision: Some(Revision { index: 3, ordinal: 1 }),
        }
    }

    #[test]
    fn events_round_trip_through_json() {
        let player = PlayerId::new("p").expect("a name");
        let server = ServerId::new("b").expect("a name");
        let message = |player_id| EventPayload::Message { message_type: "hi".to_owned(), data: json!([1]), player_id };
        let events = [
            event(EventKind::RoomLocked, EventPayload::None),
            event(EventKind::ServerOffline, EventPayload::Reason("lease".to_owned())),
            event(EventKind::RoomMessage, message(Some(player.clone()))),
            event(EventKind::RoomMessage, message(None)),
            event(EventKind::RoomMigrated, EventPayload::Migrated { from_server: None, to_server: server }),
            event(EventKind::PlayerLeft, EventPayload::Player(player)),
            event(EventKind::Custom("chat".to_owned()), EventPayload::Json(json!({ "text": "hello" }))),
        ];
        for event in events {
            assert_eq!(DistributedEvent::from_json(&event.to_json()), Ok(event));
        }
    }

    #[test]
    fn parsing_rejects_malformed_json_events() {
        let no_text = json!({ "type": "room:message", "serverId": "a", "payload": { "data": 1 }, "timestamp": 1 });
        for bad in [json!(null), json!({ "type": "room:locked" }), no_text] {
            assert!(DistributedEvent::from_json(&bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn event_kind_is_parsed_back_from_its_name() {
        for (kind, name) in &NAMES {
            assert_eq!(EventKind::from_name(name), *kind);
            assert_eq!(kind.name(), *name);
        }
        assert_eq!(EventKind::from_name("chat").name(), "chat");
    }
}
