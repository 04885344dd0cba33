//! A request between rooms, in the form that is passed to hooks.

use serde_json::Value;

use crate::model::RoomId;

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
