//! Which call an answer belongs to, and what the answer says beside its content.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ErrorCode, Packet};

/// A call that is to be answered.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct CallId {
    /// Chosen by the client.
    pub(crate) id: Value,
    /// Fields of the call's input that this server does not know. The answer names them: most are spelled wrongly.
    pub(crate) unknown_fields: Vec<String>,
    /// Whether a refusal is to have its reason. Only the player's gateway sends errors.
    #[serde(skip)]
    pub(crate) wants_reason: bool,
}

impl CallId {
    /// The answer, with the unknown fields as `unknownFields` if there are any.
    pub(crate) fn response(self, mut output: Value) -> Packet {
        if let Some(fields) = output.as_object_mut()
            && !self.unknown_fields.is_empty()
        {
            fields.insert("unknownFields".to_owned(), json!(self.unknown_fields));
        }
        Packet::Response { id: self.id, output }
    }

    /// The error, with the unknown fields in its message.
    pub(crate) fn error(self, code: ErrorCode, message: &str) -> Packet {
        let mut message = message.to_owned();
        if !self.unknown_fields.is_empty() {
            message = format!("{message}; unknown fields: {}", self.unknown_fields.join(", "));
        }
        Packet::Error { id: self.id, code, message }
    }
}
