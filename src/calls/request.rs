//! A request on its way to a room or a service.

use std::{any::Any, fmt, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{answer::Outcome, services::PendingCall};
use crate::{
    model::{PlayerId, RoomId},
    protocol::{RequestError, check_readable},
};

pub(crate) const TIMEOUT_MAX: Duration = Duration::from_hours(1);
/// Size limit of a request's type and data together.
const REQUEST_BYTES_MAX: usize = 64 * 1024;

/// An outgoing request from a room or from code outside any room, in the form that is sent and saved.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) client: String,
    pub(crate) id: u64,
    /// The id of the sender's oldest unanswered request to this target, at the time this request was made.
    pub(crate) oldest: u64,
    /// The id of the sender's previous request to this target that is still unanswered, or 0 if there is none. A room
    /// uses one id sequence for all targets, so each target sees gaps. This value tells the target which missing ids
    /// may still arrive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) previous: Option<u64>,
    pub(crate) target: RoomId,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// The request's data, as JSON text.
    pub(crate) data: String,
    /// The player whose message caused the request.
    #[serde(skip)]
    pub(crate) cause: Option<PlayerId>,
    /// Whether the request must not create a single or named room.
    #[serde(skip)]
    pub(crate) is_for_existing: bool,
    /// Whether the request has an idempotency key. Its target then saves, and keeps its id as long as the key lasts.
    #[serde(default, rename = "keyed", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_keyed: bool,
    /// When the target was created. A later room of the same name ignores the request, which may have ended the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) target_created_at: Option<u64>,
}

impl Request {
    /// Creates a request. Its client name and id are assigned later.
    pub(crate) fn new(
        target: &str,
        request_type: &str,
        data: &(impl Serialize + ?Sized),
    ) -> Result<Self, RequestError> {
        let target = RoomId::new(target).map_err(|error| RequestError::NotHandled(error.to_string()))?;
        let unwritable = |problem| RequestError::NotHandled(format!("its data cannot be sent as JSON: {problem}"));
        let data = serde_json::to_string(data).map_err(|error| unwritable(error.to_string()))?;
        check_readable(data.as_bytes()).map_err(unwritable)?;
        let request = Self::unnumbered(target, request_type.to_owned(), data);
        match request.bytes() {
            0..=REQUEST_BYTES_MAX => Ok(request),
            bytes => {
                Err(RequestError::NotHandled(format!("it has {bytes} bytes, at most {REQUEST_BYTES_MAX} are allowed")))
            }
        }
    }

    pub(crate) fn unnumbered(target: RoomId, kind: String, data: String) -> Self {
        let client = String::new();
        Self {
            client,
            id: 0,
            oldest: 0,
            previous: None,
            target,
            kind,
            data,
            cause: None,
            is_for_existing: false,
            is_keyed: false,
            target_created_at: None,
        }
    }

    pub(crate) fn numbered(self, client: String, id: u64, oldest: u64) -> Self {
        Self { client, id, oldest, ..self }
    }

    /// Makes this the only request of the client that stands for an idempotency key.
    pub(crate) fn keyed(self, client: String, target_created_at: Option<u64>) -> Self {
        let is_for_existing = target_created_at.is_some();
        Self { is_keyed: true, is_for_existing, target_created_at, ..self.numbered(client, 1, 1) }
    }

    /// Whether a script has made this request. All others with a key come from a web backend, and have no sender.
    pub(crate) fn is_durable(&self, sender: Option<&RoomId>) -> bool {
        self.is_keyed && sender.is_some()
    }

    pub(crate) fn for_hook(&self, sender: Option<RoomId>) -> RoomRequest {
        // `new` has checked that the data parses.
        let data = serde_json::from_str(&self.data).unwrap_or_default();
        let is_durable = self.is_durable(sender.as_ref());
        RoomRequest { sender, target: self.target.clone(), request_type: self.kind.clone(), data, is_durable }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.kind.len() + self.data.len()
    }
}

/// A request for the room's task to send.
pub(crate) struct OpenRequest {
    pub(crate) request: Request,
    pub(crate) timeout: Duration,
    /// Set if the target is a service.
    pub(crate) call: Option<Arc<PendingCall>>,
    /// The callback for the request's outcome; `None` if the request was made before the room was restored.
    pub(crate) then: Option<Callback>,
}

/// Converts an outcome into the argument of `on_work_done`.
pub(crate) type Callback = Box<dyn FnOnce(Outcome) -> Box<dyn Any + Send> + Send>;

impl OpenRequest {
    /// Records that the gate has released the request.
    pub(crate) fn release(&self) {
        if let Some(pending) = &self.call {
            pending.committed.cancel();
        }
    }

    /// Whether the request was made before the room was restored, and so may have been sent already.
    pub(crate) fn is_restored(&self) -> bool {
        self.then.is_none()
    }

    pub(crate) fn for_hook(&self, sender: &RoomId) -> RoomRequest {
        self.request.for_hook(Some(sender.clone()))
    }
}

impl fmt::Debug for OpenRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenRequest").field("request", &self.request).finish_non_exhaustive()
    }
}

/// Generates a random client name, which scopes a sequence of request ids.
pub(crate) fn new_client() -> String {
    format!("{:016x}", rand::random::<u64>())
}

/// A [request](crate::guide::messages#between-rooms) sent to a room by another room or by code outside any room.
#[derive(Debug, Clone, PartialEq)]
pub struct RoomRequest {
    pub(crate) sender: Option<RoomId>,
    pub(crate) target: RoomId,
    pub(crate) request_type: String,
    pub(crate) data: Value,
    pub(crate) is_durable: bool,
}

impl RoomRequest {
    /// The room that sent the request; `None` if it came from outside a room.
    pub fn sender(&self) -> Option<&RoomId> {
        self.sender.as_ref()
    }

    /// The room that receives the request.
    pub fn target(&self) -> &RoomId {
        &self.target
    }

    /// The request's type.
    pub fn request_type(&self) -> &str {
        &self.request_type
    }

    /// The request's data.
    pub fn data(&self) -> &Value {
        &self.data
    }
}
