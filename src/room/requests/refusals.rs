//! Requests that were refused as they were made. Each is saved with its hook until the room has got that outcome, since
//! the hook may already have paid for it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    calls::request::{Callback, Request},
    model::RoomId,
    protocol::RequestError,
};

/// Size limit of a room's saved refusals. Further ones still reach their closures, unless the server crashes first.
const BYTES_MAX: usize = 256 * 1024;
/// What each counts beside its type and data.
const OVERHEAD_BYTES: usize = 256;

/// Why a request is not sent.
pub(super) struct Unsendable {
    /// `None` if no server would ever send it, so that nothing is saved.
    pub(super) request: Option<Box<Request>>,
    pub(super) error: RequestError,
}

impl Unsendable {
    pub(super) fn of(request: Request, error: RequestError) -> Self {
        Self { request: Some(Box::new(request)), error }
    }

    pub(super) fn invalid(error: RequestError) -> Self {
        Self { request: None, error }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Refusal {
    target: RoomId,
    #[serde(rename = "type")]
    kind: String,
    /// As JSON text.
    data: String,
    pub(super) error: RequestError,
}

impl Refusal {
    pub(super) fn new(Request { target, kind, data, .. }: Request, error: RequestError) -> Self {
        Self { target, kind, data, error }
    }

    pub(super) fn request(&self) -> Request {
        Request::unnumbered(self.target.clone(), self.kind.clone(), self.data.clone())
    }

    fn bytes(&self) -> usize {
        self.kind.len() + self.data.len() + OVERHEAD_BYTES
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Refusals(pub(super) Vec<Arc<Refusal>>);

impl Refusals {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, refusal: &Arc<Refusal>) {
        if self.0.iter().chain([refusal]).map(|refusal| refusal.bytes()).sum::<usize>() <= BYTES_MAX {
            self.0.push(Arc::clone(refusal));
        }
    }

    pub(super) fn remove(&mut self, refusal: &Arc<Refusal>) {
        self.0.retain(|other| !Arc::ptr_eq(other, refusal));
    }
}

/// The argument of `on_work_done` for a refusal.
pub(crate) struct Refused {
    pub(super) refusal: Arc<Refusal>,
    /// `None` if the request was made before the room was restored.
    pub(super) then: Option<Callback>,
}
