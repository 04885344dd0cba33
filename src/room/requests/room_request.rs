//! A request between rooms, in the form that is passed to hooks.

use serde_json::Value;

use crate::{model::RoomId, protocol::RequestError, room::RoomError};

/// A [request](crate::guide::messages#between-rooms) sent to a room by another room or by code outside any room.
#[derive(Debug, Clone, PartialEq)]
pub struct RoomRequest {
    pub(super) sender: Option<RoomId>,
    pub(super) target: RoomId,
    pub(super) request_type: String,
    pub(super) data: Value,
    pub(super) is_durable: bool,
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

    /// Marks an error that the game has not chosen as its answer. A durable request is then kept for the operator. Any
    /// other sender hears a refusal.
    pub(crate) fn failure(&self, error: RoomError) -> RoomError {
        if self.is_durable { RequestError::TimedOut(error.to_string()).into() } else { error }
    }
}
