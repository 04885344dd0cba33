//! A player's `RoomMessage` on its way to the room.

use serde::Serialize;
use serde_json::Value;

use super::calls::RoomMessage;
use crate::util::key_order::KeyOrder;

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(crate) struct PlayerInput {
    #[serde(rename = "type")]
    pub(crate) message_type: String,
    pub(crate) data: Value,
    /// The JSON of `{type, data}`, if `data` may have lost the order of its keys.
    #[serde(skip)]
    pub(crate) text: Option<Box<str>>,
}

impl PlayerInput {
    pub(crate) fn new(message_type: &str, data: Value) -> Self {
        Self { message_type: message_type.to_owned(), data, text: None }
    }

    /// Reads the JSON of `{type, data}`.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let text = str::from_utf8(text).ok()?;
        let RoomMessage { message_type, data } = serde_json::from_str(text).ok()?;
        Some(Self { text: KeyOrder::matters_for(&data).then(|| text.into()), message_type, data })
    }

    /// Returns what [`parse`](Self::parse) reads.
    pub(crate) fn to_json(&self) -> Option<Vec<u8>> {
        self.text.as_ref().map(|text| text.as_bytes().to_vec()).or_else(|| serde_json::to_vec(self).ok())
    }

    /// The order of the keys in `data`.
    pub(crate) fn key_order(&self) -> KeyOrder {
        self.text.as_ref().map(|text| KeyOrder::of(text.as_bytes()).into_member("data")).unwrap_or_default()
    }
}
