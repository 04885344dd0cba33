//! A stored request to a game's service, and what can happen to it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{
    limits::{self, metadata_bytes},
    rooms::base36,
};
use crate::model::{Metadata, RoomId, RoomKind, RoomRegistration, RoomType, ServerId};

/// What each call counts for, besides its sender and its content.
const CALL_BYTES: u64 = 256;

/// A request to a service. It is also part of its room's snapshot while the room waits for the answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceCall {
    /// The call's id, which is unique among all services.
    pub id: Arc<str>,
    /// The service's name, which shares its namespace with rooms.
    pub service: RoomId,
    /// The room that made the request, or that has ended.
    pub sender: RoomId,
    /// When the call was made, in milliseconds: wall-clock time for a request, and cluster time for a room's end.
    pub created_ms: u64,
    /// What the service is told.
    pub content: CallContent,
}

/// The content of a [`ServiceCall`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CallContent {
    /// A request's type, and its data as JSON text.
    Request(String, Arc<str>),
    /// A removed room's type, the reason, and its metadata.
    RoomEnded(RoomType, String, Metadata),
}

/// A call in the backlog.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredCall {
    /// The part that never changes.
    pub call: ServiceCall,
    /// The server on which the room waits for the answer.
    pub reply_to: Option<ServerId>,
    /// How often the call was claimed.
    pub attempts: u32,
    /// How many of the latest attempts have reported no outcome, including one that is running.
    pub unfinished: u32,
    /// The last attempt's error, or empty.
    pub error: String,
    /// Whether the call has failed for good.
    pub has_failed: bool,
}

/// A change of one stored call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallUpdate {
    /// The call's id.
    pub id: Arc<str>,
    /// The attempt that the change belongs to. After a later claim, only a removal takes effect.
    pub attempts: u32,
    /// The change.
    pub change: CallChange,
}

/// The change that a [`CallUpdate`] makes to its call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallChange {
    /// The call has succeeded, or an operator discards it.
    Remove,
    /// The call can be claimed after this many milliseconds. Holds its last error.
    Postpone(u64, String),
    /// The call has failed for good, with this error.
    Fail(String),
    /// The attempt goes on, and keeps its claim for this many milliseconds.
    Renew(u64),
}

/// How many calls a claim takes. Each kind gets what the kinds before it have left of `all`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallPlaces {
    /// The total.
    pub all: u32,
    /// The places for the calls that have been due longest. The first attempts follow.
    pub oldest: u32,
    /// The places for the other due calls.
    pub retries: u32,
    /// How many of `retries` may go to calls that pause after an error.
    pub early: u32,
}

/// The backlog of one service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BacklogSummary {
    /// Calls that wait or run.
    pub waiting: u64,
    /// Calls that have failed for good.
    pub failed: u64,
    /// The size of both.
    pub bytes: u64,
    /// Whether that size has reached its limit.
    pub is_full: bool,
    /// Whether a claim would take or delete a call.
    #[serde(skip)]
    pub is_due: bool,
    /// For how long the first waiting call has been due.
    #[serde(skip)]
    pub overdue_ms: u64,
    /// The time until the last waiting call is due.
    #[serde(skip)]
    pub postponed_ms: u64,
}

impl ServiceCall {
    /// The call that reports a room's end; `None` for the room of a queue.
    pub(crate) fn of_end(service: RoomId, room: &RoomRegistration, reason: &str, now_ms: u64) -> Option<Self> {
        // Rooms that were claimed together share an epoch.
        let room_hash = crc32fast::hash(room.room_id.as_str().as_bytes());
        (room.room_type.kind() != RoomKind::Queue).then(|| Self {
            id: format!("end-{}-{}-{room_hash:08x}", base36(now_ms), base36(room.epoch.0)).into(),
            service,
            sender: room.room_id.clone(),
            created_ms: now_ms,
            content: CallContent::RoomEnded(room.room_type.defined(), limits::reason(reason), room.metadata.clone()),
        })
    }

    pub(crate) fn request_type(&self) -> &str {
        match &self.content {
            CallContent::Request(request_type, _) => request_type,
            CallContent::RoomEnded(..) => "room.ended",
        }
    }

    /// The size that counts against limits. It is part of the data format.
    pub(crate) fn bytes(&self) -> u64 {
        let content = match &self.content {
            CallContent::Request(request_type, data) => (request_type.len() + data.len()) as u64,
            CallContent::RoomEnded(_, reason, metadata) => reason.len() as u64 + metadata_bytes(metadata),
        };
        CALL_BYTES + self.sender.as_str().len() as u64 + content
    }
}

impl CallPlaces {
    /// Takes calls in the order in which they are due.
    pub fn in_order(all: u32) -> Self {
        Self { all, oldest: all, retries: 0, early: 0 }
    }
}

impl StoredCall {
    /// A call without attempts.
    pub fn new(call: ServiceCall, reply_to: Option<ServerId>) -> Self {
        Self { call, reply_to, attempts: 0, unfinished: 0, error: String::new(), has_failed: false }
    }

    /// Describes a change for the current attempt.
    pub fn update(&self, change: CallChange) -> CallUpdate {
        CallUpdate { id: Arc::clone(&self.call.id), attempts: self.attempts, change }
    }
}
