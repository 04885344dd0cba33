//! A message between a player and its room.

use std::{collections::BTreeMap, sync::OnceLock};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json, value::RawValue};
use serde_path_to_error::Segment;

use super::ClientError;
use crate::{
    protocol::{
        lenient,
        message::{MISSED, ROOM_MESSAGE},
    },
    util::key_order::KeyOrder,
};

/// A message from the room, or one that the player has sent. [`Seat::send`](super::Seat::send) takes it too.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Message {
    #[serde(rename = "type")]
    pub(super) name: String,
    /// Kept as text, which takes a tenth of the memory of a `Value`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) data: Option<Box<RawValue>>,
    #[serde(skip)]
    pub(super) is_late: bool,
    /// Set if the text does not fit a type, which may have integers where the text has strings.
    #[serde(skip)]
    parsed: OnceLock<Box<(Value, KeyOrder)>>,
}

impl PartialEq for Message {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.text() == other.text()
    }
}

impl Message {
    /// The message type, such as `shot`.
    pub fn message_type(&self) -> &str {
        &self.name
    }

    /// Whether the room has sent it while the player was away. A game can skip such effects as shots.
    pub fn is_late(&self) -> bool {
        self.is_late
    }

    /// Reads the message's data.
    ///
    /// # Errors
    /// [`ClientError::Json`] if the data is no `T`.
    pub fn data<'a, T: Deserialize<'a>>(&'a self) -> Result<T, ClientError> {
        serde_json::from_str(self.text())
            .or_else(|_| {
                let parse = || Box::new((self.value(), KeyOrder::of(self.text().as_bytes())));
                let (value, order) = &**self.parsed.get_or_init(parse);
                order.apply(value).read(serde_path_to_error::deserialize)
            })
            .map_err(|error| ClientError::json(&format!("the message `{}`", self.name), &error))
    }

    pub(super) fn new(name: impl Into<String>, data: &impl Serialize) -> Self {
        Self::of_text(name.into(), serde_json::value::to_raw_value(data).ok())
    }

    pub(super) fn of_text(name: String, data: Option<Box<RawValue>>) -> Self {
        Self { name, data, is_late: false, parsed: OnceLock::new() }
    }

    pub(super) fn missed() -> Self {
        Self::new(MISSED, &json!({}))
    }

    /// Makes a message of a room's `Input`: the variant is its type. Also takes what serializes as `{type, data}`.
    pub(super) fn of_input(input: &(impl Serialize + ?Sized)) -> Result<Self, ClientError> {
        let text = serde_json::to_string(input).map_err(|error| ClientError::json("the input", &error))?;
        let message = Self::of_json(&text, || is_variant(input));
        message.ok_or_else(|| ClientError::json("the input", &"it must be a variant of the room's enum"))
    }

    fn of_json(text: &str, is_variant: impl FnOnce() -> bool) -> Option<Self> {
        if let Ok(name) = serde_json::from_str(text) {
            return Some(Self::of_text(name, None));
        }
        let mut fields: BTreeMap<String, Box<RawValue>> = serde_json::from_str(text).ok()?;
        let (name, data) = if fields.contains_key("type") && (fields.len() > 1 || !is_variant()) {
            (serde_json::from_str(fields.remove("type")?.get()).ok()?, fields.remove("data"))
        } else {
            fields.pop_first().map(|(name, data)| (name, Some(data)))?
        };
        fields.is_empty().then(|| Self::of_text(name, data))
    }

    pub(super) fn value(&self) -> Value {
        lenient::parse(self.text().as_bytes()).unwrap_or_default()
    }

    pub(super) fn bytes(&self) -> usize {
        self.name.len() + self.text().len()
    }

    pub(super) fn packet(&self, number: Option<u64>) -> String {
        let packet = match number {
            Some(number) => serde_json::to_string(&(3, ROOM_MESSAGE, self, number)),
            None => serde_json::to_string(&(3, ROOM_MESSAGE, self)),
        };
        packet.unwrap_or_default()
    }

    fn text(&self) -> &str {
        self.data.as_deref().map_or("null", RawValue::get)
    }
}

/// Tells a variant named `type` from a field of that name, which JSON writes alike: if the writing fails right after
/// the name, only a field is in the error's path.
fn is_variant(input: &(impl Serialize + ?Sized)) -> bool {
    let mut start = [0; r#"{"type":"#.len()];
    let written = serde_path_to_error::serialize(input, &mut serde_json::Serializer::new(start.as_mut_slice()));
    written.is_err_and(|error| !matches!(error.path().iter().next(), Some(Segment::Map { .. })))
}
