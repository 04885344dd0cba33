//! A player's `RoomMessage` on its way to the room.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json, value::RawValue};

use super::{calls::RoomMessage, lenient};
use crate::util::key_order::KeyOrder;

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(crate) struct PlayerInput {
    #[serde(rename = "type")]
    pub(crate) message_type: String,
    pub(crate) data: Value,
    /// The JSON of `data`, if that may have lost the order of its keys.
    #[serde(skip)]
    pub(crate) text: Option<Box<str>>,
}

impl PlayerInput {
    pub(crate) fn new(message_type: &str, data: Value) -> Self {
        Self { message_type: message_type.to_owned(), data, text: None }
    }

    /// Reads the JSON of a message's data. Text that needs a repair loses the order of its keys.
    pub(crate) fn of_data(message_type: &str, text: &[u8]) -> Option<Self> {
        let Ok(data) = serde_json::from_slice(text) else {
            return Some(Self::new(message_type, lenient::parse(text).ok()?));
        };
        let text = KeyOrder::matters_for(&data).then(|| String::from_utf8_lossy(text).into());
        Some(Self { text, ..Self::new(message_type, data) })
    }

    /// Reads the JSON of `{type, data}`.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct AsText<'a> {
            #[serde(borrow)]
            data: &'a RawValue,
        }
        let RoomMessage { message_type, data } = serde_json::from_slice(text).ok()?;
        let sent = KeyOrder::matters_for(&data).then(|| serde_json::from_slice::<AsText<'_>>(text).ok()).flatten();
        Some(Self { message_type, data, text: sent.map(|sent| sent.data.get().into()) })
    }

    /// Returns what [`parse`](Self::parse) reads. It begins with the type, by which a relay knows a request.
    pub(crate) fn to_json(&self) -> Option<Vec<u8>> {
        let Some(data) = &self.text else { return serde_json::to_vec(self).ok() };
        Some(format!(r#"{{"type":{},"data":{data}}}"#, json!(self.message_type)).into_bytes())
    }

    /// Takes the order of the keys in `data`.
    pub(crate) fn take_key_order(&mut self) -> KeyOrder {
        self.text.take().map_or_default(KeyOrder::lazy)
    }
}
