//! A request between rooms, in the form that is passed to hooks.

use serde_json::Value;

use crate::model::RoomId;

/// A [request](crate::guide::requests) sent to a room by another room or by code outside any room.
#[derive(Debug, Clone, PartialEq)]
pub struct RoomRequest {
    pub(super) sender: Option<RoomId>,
    pub(super) target: RoomId,
    pub(super) request_type: String,
    pub(super) data: Value,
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
