//! A service's function, with its argument and its error.

use std::{fmt, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use serde::Serialize;
use serde_json::{Value, json};

use super::dropped_fields::DroppedFields;
use crate::{
    calls::answer::{Outcome, limit_answer},
    model::RoomId,
    protocol::RequestError,
    registry::{CallContent, ServiceCall},
    util::backoff::Backoff,
};

/// An error's text is stored with its call, and cut to this size.
const ERROR_BYTES_MAX: usize = 256;
const RETRY: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_mins(1) };

/// A room's request to a [service](crate::guide::services).
#[derive(Debug, Clone)]
pub struct ServiceRequest {
    id: Arc<str>,
    sender: RoomId,
    request_type: String,
    data: Value,
    created_ms: u64,
    attempt: u32,
    pub(crate) dropped: Arc<DroppedFields>,
}

impl ServiceRequest {
    pub(crate) fn new(call: &ServiceCall, attempt: u32) -> Self {
        let data = match &call.content {
            // The room has checked that the data parses.
            CallContent::Request(_, data) => serde_json::from_str(data).unwrap_or_default(),
            CallContent::RoomEnded(room_type, reason, metadata) => {
                json!({ "roomId": call.sender, "roomType": room_type, "reason": reason, "metadata": metadata })
            }
        };
        let request_type = call.request_type().to_owned();
        let id = Arc::clone(&call.id);
        let sender = call.sender.clone();
        Self { id, sender, request_type, data, created_ms: call.created_ms, attempt, dropped: Arc::default() }
    }

    /// The request's unique id, of up to 64 letters, digits and dashes. It is the same in every attempt, so use it as
    /// the key of an idempotent write.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The room that made the request. It may have ended.
    pub fn sender(&self) -> &RoomId {
        &self.sender
    }

    /// The request's type.
    pub fn request_type(&self) -> &str {
        &self.request_type
    }

    /// The request's data.
    pub fn data(&self) -> &Value {
        &self.data
    }

    /// When the request was made, in milliseconds since 1970.
    pub fn created_ms(&self) -> u64 {
        self.created_ms
    }

    pub(super) fn reporting_to(self, dropped: Arc<DroppedFields>) -> Self {
        Self { dropped, ..self }
    }

    /// The number of this attempt, from 1. The count starts again if a restored room repeats a finished request.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }
}

/// Why a [service](crate::guide::services) has not handled a request. `?` converts any error or text, and the request
/// is then tried again. Operators see the first 256 bytes of the text, also in the log.
#[derive(Debug, Clone)]
pub struct ServiceError {
    pub(super) text: String,
    pub(super) is_permanent: bool,
}

impl ServiceError {
    /// Ends the attempts. The room gets [`RequestError::Refused`], and the request is kept for an operator.
    pub fn permanent(error: impl fmt::Display) -> Self {
        Self { is_permanent: true, ..error.into() }
    }

    /// What the room is told; `None` if the request is tried again.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        self.is_permanent.then(|| Err(RequestError::Refused(self.text.clone())))
    }
}

impl<E: fmt::Display> From<E> for ServiceError {
    fn from(error: E) -> Self {
        let mut text = error.to_string();
        text.truncate(text.floor_char_boundary(ERROR_BYTES_MAX));
        Self { text, is_permanent: false }
    }
}

type Attempt = BoxFuture<'static, Result<Outcome, ServiceError>>;

/// A service's function, without its types. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Handler(Arc<dyn Fn(ServiceRequest) -> Attempt + Send + Sync>);

impl Handler {
    /// Each call uses a clone, because an async closure that borrows what it has captured is not `Fn`.
    pub(crate) fn new<T: Serialize, F: Future<Output = Result<T, ServiceError>> + Send + 'static>(
        handler: impl FnOnce(ServiceRequest) -> F + Clone + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move |request| {
            let handler = handler.clone();
            Box::pin(async move {
                let answer = serde_json::to_string(&handler(request).await?);
                Ok(limit_answer(answer.map_err(|error| RequestError::BadAnswer(error.to_string()))))
            })
        }))
    }

    pub(crate) fn call(&self, request: ServiceRequest) -> Attempt {
        (self.0)(request)
    }
}

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}

/// The longest pause after a failed attempt with this number.
pub(crate) fn retry_pause(attempt: u32) -> Duration {
    RETRY.pause(attempt.saturating_sub(1))
}
