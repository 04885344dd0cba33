//! The data needed to build the response to a call.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ErrorCode, Packet};

/// A call that awaits a response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct CallId {
    /// The call's id, chosen by the client.
    pub(crate) id: Value,
    /// Input fields that this server does not know. The response lists them, since most are typos.
    pub(crate) unknown_fields: Vec<String>,
    /// Whether the client requested refusal reasons. Not serialized, because only the player's gateway sends errors.
    #[serde(skip)]
    pub(crate) wants_reason: bool,
}

impl CallId {
    /// Builds the response packet. Lists any unknown input fields in `unknownFields`.
    pub(crate) fn response(self, mut output: Value) -> Packet {
        if let Some(fields) = output.as_object_mut()
            && !self.unknown_fields.is_empty()
        {
            fields.insert("unknownFields".to_owned(), json!(self.unknown_fields));
        }
        Packet::Response { id: self.id, output }
    }

    /// Builds the error packet. Lists any unknown input fields in the message.
    pub(crate) fn error(self, code: ErrorCode, message: &str) -> Packet {
        let mut message = message.to_owned();
        if !self.unknown_fields.is_empty() {
            message = format!("{message}; unknown fields: {}", self.unknown_fields.join(", "));
        }
        Packet::Error { id: self.id, code, message }
    }
}
