//! The messages between servers. Each travels as an event: its kind is the variant's name, and its payload is JSON.

use serde::{
    Deserialize, Serialize,
    de::value::{MapAccessDeserializer, MapDeserializer},
};
use serde_json::{Value, json};

use crate::{
    calls::{
        answer::{Outcome, RemoteAnswer, ReturnAddress},
        health_finding::HealthFinding,
    },
    model::{DistributedEvent, EventKind, EventPayload, PlayerId, RoomEpoch, ServerId},
    registry::ServiceCall,
};

/// Other servers than the recipient may get a message too.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum PeerMessage {
    /// Asks an owner to start its room, and to [answer](Self::Answer).
    #[serde(rename = "roomraft:start")]
    Start { to: ServerId, question: StartQuestion },
    #[serde(rename = "roomraft:answer")]
    Answer(RemoteAnswer),
    #[serde(rename = "roomraft:service-answer")]
    ServiceAnswer { id: String, outcome: Outcome },
    /// Asks a server of a newer release to call its service, and to [answer](Self::Attempted).
    #[serde(rename = "roomraft:attempt")]
    Attempt { to: ServerId, attempt: Box<RemoteAttempt> },
    #[serde(rename = "roomraft:attempted")]
    Attempted { ticket: u64, result: Attempted },
    #[serde(rename = "roomraft:kick", rename_all = "camelCase")]
    Kick { player_id: PlayerId, reason: String },
    #[serde(rename = "roomraft:export")]
    Export { to: ServerId, transfer: u64, message: ExportStep },
    /// The sender is about to take the majority away. It repeats this until each server has [saved](Self::Saved).
    #[serde(rename = "roomraft:save")]
    SaveAndPause { request: u32 },
    /// The sender has saved further rooms, but not all yet.
    #[serde(rename = "roomraft:saving")]
    Saving {},
    /// The sender has saved all rooms that can be saved.
    #[serde(rename = "roomraft:saved")]
    Saved {
        request: u32,
        #[serde(default)]
        unsaved: usize,
    },
    /// The sender has just started, and claims only its share of the rooms.
    #[serde(rename = "roomraft:sharing")]
    Sharing { awaits_absent: bool },
    /// The cluster runs, so no server need leave rooms to absent members.
    #[serde(rename = "roomraft:sharing-over")]
    SharingOver {},
    /// Asks for a heartbeat now, which tells a cut link from a dead server.
    #[serde(rename = "roomraft:heartbeat")]
    Heartbeat { to: ServerId },
    /// The sender's own problems.
    #[serde(rename = "roomraft:health")]
    Health(HealthReport),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StartQuestion {
    pub(crate) room: RoomEpoch,
    pub(crate) needs_save: bool,
    pub(crate) address: ReturnAddress,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RemoteAttempt {
    pub(crate) call: ServiceCall,
    pub(crate) attempt: u32,
    pub(crate) address: ReturnAddress,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Attempted {
    /// The server lacks the service, or is stopping.
    Declined,
    Done(Outcome),
    Failed {
        text: String,
        is_permanent: bool,
    },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ExportStep {
    Request(RoomEpoch),
    Part(String),
    Received,
    End,
    Failed(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HealthReport {
    pub(crate) findings: Vec<HealthFinding>,
    /// Apart, because a server that does not know this kind would fail `status --check`, and stall a rollback.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) failing_views: Vec<HealthFinding>,
    pub(crate) valid_ms: u64,
}

/// What a reply answers.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Subject {
    Ticket(u64),
    ServiceCall(String),
    Export(u64),
}

impl PeerMessage {
    /// `None` for other events, and for messages of a later release.
    pub(crate) fn of(event: &DistributedEvent) -> Option<Self> {
        let EventKind::Custom(kind) = &event.kind else { return None };
        let EventPayload::Json(payload) = &event.payload else { return None };
        let entry = MapDeserializer::new([(kind.starts_with("roomraft:").then_some(&**kind)?, payload)].into_iter());
        Self::deserialize(MapAccessDeserializer::<MapDeserializer<_, serde_json::Error>>::new(entry)).ok()
    }

    pub(super) fn event(&self, sender: ServerId, timestamp: u64) -> DistributedEvent {
        let Value::Object(entry) = json!(self) else { unreachable!("each variant has fields") };
        let (kind, payload) = entry.into_iter().next().unwrap_or_default();
        let kind = EventKind::from_name(&kind);
        let payload = EventPayload::Json(payload);
        DistributedEvent { kind, server_id: Some(sender), room_id: None, payload, timestamp, revision: None }
    }

    pub(super) fn recipient(&self) -> Option<&ServerId> {
        match self {
            Self::Start { to, .. } | Self::Attempt { to, .. } | Self::Export { to, .. } | Self::Heartbeat { to } => {
                Some(to)
            }
            _ => None,
        }
    }

    /// `None` unless this is a reply.
    pub(super) fn subject(&self) -> Option<Subject> {
        match self {
            Self::Answer(answer) => Some(Subject::Ticket(answer.address.ticket)),
            Self::ServiceAnswer { id, .. } => Some(Subject::ServiceCall(id.clone())),
            Self::Attempted { ticket, .. } => Some(Subject::Ticket(*ticket)),
            Self::Export { message: ExportStep::Request(_), .. } => None,
            Self::Export { transfer, .. } => Some(Subject::Export(*transfer)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_earlier_releases_keep_their_form() {
        let address = json!({ "server": "s1", "ticket": 7 });
        let room = json!({ "room_id": "a", "epoch": 3 });
        for (kind, payload) in [
            ("start", json!({ "to": "s2", "question": { "room": room, "needs_save": true, "address": address } })),
            ("answer", json!({ "address": address, "outcome": { "Ok": "1" }, "wantsReceipt": true })),
            ("service-answer", json!({ "id": "c", "outcome": { "Ok": "1" } })),
            ("kick", json!({ "playerId": "ann", "reason": "rude" })),
            ("export", json!({ "to": "s2", "transfer": 9, "message": { "request": room } })),
            ("export", json!({ "to": "s2", "transfer": 9, "message": "received" })),
            ("health", json!({ "findings": [], "valid_ms": 10 })),
        ] {
            let kind = EventKind::from_name(&format!("roomraft:{kind}"));
            let payload = EventPayload::Json(payload);
            let server_id = ServerId::new("s1").ok();
            let event = DistributedEvent { kind, server_id, room_id: None, payload, timestamp: 1, revision: None };
            let again = PeerMessage::of(&event).map(|message| message.event(ServerId::new("s1").unwrap(), 1));
            assert_eq!(again, Some(event));
        }
    }
}
