//! Encodes and decodes the non-registry events that nodes send to each other.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    adapter::EventHub,
    codec::{self, CodecError},
    model::{DistributedEvent, EventKind, EventPayload, PlayerId, Revision, RoomId, ServerId},
};

/// Stands for events that a node has missed.
pub(super) const GAP_MARKER: &[u8] = &[];

/// An event on its way to another node.
#[derive(Debug, Clone)]
pub(super) struct Encoded {
    pub(super) bytes: Vec<u8>,
    /// Whether that node's subscribers are told of its loss. Each gap makes a server read its rooms again, so the
    /// servers' own events, which are repeated where it matters, leave none.
    pub(super) reports_loss: bool,
}

/// The wire form of an event. JSON values are sent as text, because the binary codec cannot decode them.
#[derive(Serialize, Deserialize)]
struct EncodableEvent {
    kind: EventKind,
    server_id: Option<ServerId>,
    room_id: Option<RoomId>,
    payload: EncodablePayload,
    timestamp: u64,
}

#[derive(Serialize, Deserialize)]
enum EncodablePayload {
    None,
    Reason(String),
    Message { message_type: String, data: String, player_id: Option<PlayerId> },
    Migrated { from_server: Option<ServerId>, to_server: ServerId },
    Player(PlayerId),
    Json(String),
}

/// Encodes an event without its revision: only registry events have one.
pub(in crate::raft) fn encode_event(event: &DistributedEvent) -> Result<Vec<u8>, CodecError> {
    let payload = match &event.payload {
        EventPayload::None => EncodablePayload::None,
        EventPayload::Reason(reason) => EncodablePayload::Reason(reason.clone()),
        EventPayload::Message { message_type, data, player_id } => EncodablePayload::Message {
            message_type: message_type.clone(),
            data: data.to_string(),
            player_id: player_id.clone(),
        },
        EventPayload::Migrated { from_server, to_server } => {
            EncodablePayload::Migrated { from_server: from_server.clone(), to_server: to_server.clone() }
        }
        EventPayload::Player(player_id) => EncodablePayload::Player(player_id.clone()),
        EventPayload::Json(value) => EncodablePayload::Json(value.to_string()),
    };
    codec::encode(&EncodableEvent {
        kind: event.kind.clone(),
        server_id: event.server_id.clone(),
        room_id: event.room_id.clone(),
        payload,
        timestamp: event.timestamp,
    })
}

/// Decodes an event. Returns `None` if the bytes are invalid.
pub(in crate::raft) fn decode_event(bytes: &[u8]) -> Option<DistributedEvent> {
    let EncodableEvent { kind, server_id, room_id, payload, timestamp } = codec::decode(bytes).ok()?;
    let json = |text: String| serde_json::from_str::<Value>(&text).ok();
    let payload = match payload {
        EncodablePayload::None => EventPayload::None,
        EncodablePayload::Reason(reason) => EventPayload::Reason(reason),
        EncodablePayload::Message { message_type, data, player_id } => {
            EventPayload::Message { message_type, data: json(data)?, player_id }
        }
        EncodablePayload::Migrated { from_server, to_server } => EventPayload::Migrated { from_server, to_server },
        EncodablePayload::Player(player_id) => EventPayload::Player(player_id),
        EncodablePayload::Json(value) => EventPayload::Json(json(value)?),
    };
    Some(DistributedEvent { kind, server_id, room_id, payload, timestamp, revision: None })
}

/// Publishes a frame's decoded events. One that is `None`, such as the [`GAP_MARKER`], is reported as missed.
pub(super) fn publish_decoded(hub: &EventHub, events: Vec<Option<DistributedEvent>>) {
    if events.iter().any(Option::is_none) {
        hub.lag(Revision::default());
    }
    hub.publish(events.into_iter().flatten());
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn events_round_trip_and_garbage_is_rejected() {
        let player = PlayerId::new("p1").expect("an id");
        let server = ServerId::new("alpha").expect("an id");
        let data = json!({"a": [1, 2.5, null, "x"]});
        let payloads = [
            EventPayload::None,
            EventPayload::Reason("why".to_owned()),
            EventPayload::Message {
                message_type: "chat".to_owned(),
                data: data.clone(),
                player_id: Some(player.clone()),
            },
            EventPayload::Migrated { from_server: None, to_server: server.clone() },
            EventPayload::Player(player),
            EventPayload::Json(data),
        ];
        for payload in payloads {
            let kind = EventKind::from_name("chat");
            let event = DistributedEvent {
                kind,
                server_id: Some(server.clone()),
                room_id: None,
                payload,
                timestamp: 7,
                revision: None,
            };
            let bytes = encode_event(&event).expect("plain data");
            assert_eq!(decode_event(&bytes), Some(event));
            assert_eq!(decode_event(&bytes[..bytes.len() - 1]), None);
        }
        assert_eq!(decode_event(b"garbage"), None);
        assert_eq!(decode_event(GAP_MARKER), None);
    }
}
