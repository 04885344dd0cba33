//! A message between a player and its room.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};

use super::ClientError;
use crate::protocol::{lenient, message::ROOM_MESSAGE};

/// A message from the room, or one that the player has sent. [`Seat::send`](super::Seat::send) takes it too.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Message {
    #[serde(rename = "type")]
    pub(super) name: String,
    /// Kept as text, which takes a tenth of the memory of a `Value`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) data: Option<Box<RawValue>>,
}

impl Message {
    /// The message type, such as `shot`.
    pub fn message_type(&self) -> &str {
        &self.name
    }

    /// Reads the message's data.
    ///
    /// # Errors
    /// [`ClientError::Json`] if the data is no `T`.
    pub fn data<'a, T: Deserialize<'a>>(&'a self) -> Result<T, ClientError> {
        serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(self.text()))
            .map_err(|error| ClientError::json(&format!("the message `{}`", self.name), &error))
    }

    pub(super) fn new(name: impl Into<String>, data: &impl Serialize) -> Self {
        Self { name: name.into(), data: serde_json::value::to_raw_value(data).ok() }
    }

    /// Makes a message of a room's `Input`: the variant is its type. Also takes what serializes as `{type, data}`.
    pub(super) fn of_input(input: &(impl Serialize + ?Sized)) -> Result<Self, ClientError> {
        let text = serde_json::to_string(input).map_err(|error| ClientError::json("the input", &error))?;
        Self::of_json(&text).ok_or_else(|| ClientError::json("the input", &"it must be a variant of the room's enum"))
    }

    fn of_json(text: &str) -> Option<Self> {
        if let Ok(name) = serde_json::from_str(text) {
            return Some(Self { name, data: None });
        }
        let mut fields: BTreeMap<String, Box<RawValue>> = serde_json::from_str(text).ok()?;
        let (name, data) = match fields.remove("type") {
            Some(name) => (serde_json::from_str(name.get()).ok()?, fields.remove("data")),
            None => fields.pop_first().map(|(name, data)| (name, Some(data)))?,
        };
        fields.is_empty().then_some(Self { name, data })
    }

    pub(super) fn value(&self) -> Value {
        lenient::parse(self.text().as_bytes()).unwrap_or_default()
    }

    pub(super) fn bytes(&self) -> usize {
        self.name.len() + self.text().len()
    }

    pub(super) fn packet(&self) -> String {
        serde_json::to_string(&(3, ROOM_MESSAGE, self)).unwrap_or_default()
    }

    fn text(&self) -> &str {
        self.data.as_deref().map_or("null", RawValue::get)
    }
}
