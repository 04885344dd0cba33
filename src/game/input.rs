//! Deserializes a player's message into the room's `Input`.
//!
//! The message type selects the enum variant: both `MoveTo` and `moveTo` match the variant `MoveTo`. Types that
//! deserialize from a map receive one with the keys `type` and `data`.
//!
//! Numbers outside the range of `f32` are rejected. Serde would convert them to infinity, which could spread through
//! the room's state and cannot be saved as JSON.

use serde::{
    Deserializer,
    de::{
        DeserializeOwned, DeserializeSeed, EnumAccess, Error as _, IntoDeserializer, MapAccess, VariantAccess, Visitor,
        value::StrDeserializer,
    },
    forward_to_deserialize_any,
};
use serde_json::{Error, Value};

use crate::{
    protocol::lenient,
    room::{RoomError, RoomRequest, ServiceRequest},
    util::{
        ignored_fields::ignored_fields,
        key_order::{InOrder, KeyOrder},
    },
};

impl RoomRequest {
    /// Deserializes the request like a player's input, into an enum with one variant per request type.
    ///
    /// # Errors
    /// [`RoomError::Malformed`] names the unknown type or the wrong field.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, RoomError> {
        read(self.request_type(), self.data().clone())
    }
}

impl ServiceRequest {
    /// Deserializes the request into an enum with one variant per request type. Fields that `T` lacks are logged.
    ///
    /// # Errors
    /// [`RoomError::Malformed`] names the unknown type or the wrong field. It is also returned if a server of a newer
    /// release may know a field that `T` lacks; that server then gets the request.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, RoomError> {
        let message_type = self.request_type();
        let mut data = self.data().clone();
        let read = read_from(message_type, &mut data, &KeyOrder::Unknown)?;
        if self.dropped.add(ignored_fields::<T>(MessageDeserializer { message_type, data: (&data).into(), known: &[] }))
        {
            return Err(RoomError::Malformed(
                "the request has unknown fields, and is left to a newer release".to_owned(),
            ));
        }
        Ok(read)
    }
}

/// Deserializes a message. The error text is meant for the sender.
pub(super) fn read<T: DeserializeOwned>(message_type: &str, mut data: Value) -> Result<T, RoomError> {
    read_from(message_type, &mut data, &KeyOrder::Unknown)
}

/// Like [`read`], but leaves the data to the caller.
pub(super) fn read_from<T: DeserializeOwned>(
    message_type: &str,
    data: &mut Value,
    order: &KeyOrder,
) -> Result<T, RoomError> {
    let read = if is_in_range(data) {
        T::deserialize(MessageDeserializer { message_type, data: order.apply(data), known: &[] }).or_else(|_| {
            // Retry leniently. The `1` skips the first segment of error paths, which is the variant name or `data`.
            lenient::read_with(data, 1, |data| {
                let message = |data| MessageDeserializer { message_type, data, known: &[] };
                order.apply(data).read(|data| serde_path_to_error::deserialize(message(data)))
            })
        })
    } else {
        Err("a number is too large".to_owned())
    };
    read.map_err(|error| {
        let shown: String = message_type.chars().take(64).collect();
        RoomError::Malformed(format!("message {shown:?}: {error}"))
    })
}

pub(super) fn is_in_range(data: &Value) -> bool {
    match data {
        Value::Number(number) => number.as_f64().is_none_or(|number| number.abs() <= f64::from(f32::MAX)),
        Value::Array(values) => values.iter().all(is_in_range),
        Value::Object(fields) => fields.values().all(is_in_range),
        Value::Null | Value::Bool(_) | Value::String(_) => true,
    }
}

struct MessageDeserializer<'a> {
    message_type: &'a str,
    data: InOrder<'a>,
    /// The variant names, if the target type is an enum.
    known: &'static [&'static str],
}

impl<'de> Deserializer<'de> for MessageDeserializer<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(Fields { message: self, keys: ["type", "data"].into_iter() })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let variant = variants.iter().find(|variant| is_name_of(variant, self.message_type));
        let message_type = variant.copied().unwrap_or(self.message_type);
        visitor.visit_enum(MessageDeserializer { message_type, data: self.data, known: variants })
    }

    /// Rejects every message if the room's `Input` is `()`.
    fn deserialize_unit<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("this room takes no messages"))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// A message as a map.
struct Fields<'a> {
    message: MessageDeserializer<'a>,
    keys: std::array::IntoIter<&'static str, 2>,
}

impl<'de> MapAccess<'de> for Fields<'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        self.keys.next().map(|key| seed.deserialize(key.into_deserializer())).transpose()
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        match self.keys.len() {
            0 => seed.deserialize(self.message.data),
            _ => seed.deserialize(Value::from(self.message.message_type)),
        }
    }
}

fn is_name_of(variant: &str, message_type: &str) -> bool {
    let Some(first) = variant.chars().next() else { return false };
    let Some(given) = message_type.chars().next() else { return false };
    (first == given || first.to_ascii_lowercase() == given)
        && variant.get(first.len_utf8()..) == message_type.get(given.len_utf8()..)
}

impl<'de> EnumAccess<'de> for MessageDeserializer<'de> {
    type Error = Error;
    type Variant = Content<'de>;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Content<'de>), Error> {
        let name: StrDeserializer<'_, Error> = self.message_type.into_deserializer();
        let variant = seed.deserialize(name).map_err(|_| {
            let known: Vec<String> = self.known.iter().map(|variant| as_type(variant)).collect();
            Error::custom(format!("there is no such type here, only {}", known.join(", ")))
        })?;
        Ok((variant, Content(self.data)))
    }
}

/// A variant's name as clients write it: `moveTo` for `MoveTo`.
fn as_type(variant: &str) -> String {
    let mut letters = variant.chars();
    match letters.next() {
        Some(first) if !letters.as_str().starts_with(char::is_uppercase) => {
            format!("{}{}", first.to_ascii_lowercase(), letters.as_str())
        }
        _ => variant.to_owned(),
    }
}

/// The `data` of a message.
struct Content<'a>(InOrder<'a>);

impl<'de> VariantAccess<'de> for Content<'de> {
    type Error = Error;

    /// Ignores the message's data.
    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.0)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.0.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        self.0.for_struct().deserialize_map(visitor)
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    enum Input {
        MoveTo { x: i32, y: i32 },
        Say(String),
        Swap(u8, u8),
        Pass,
    }

    /// An input enum that uses serde's own adjacent tagging.
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "type", content = "data", rename_all = "camelCase")]
    enum Tagged {
        MoveTo { x: i32 },
        Pass,
    }

    #[test]
    fn message_type_selects_the_variant() {
        let read = |message_type, data| read::<Input>(message_type, data).map_err(|error| error.to_string());
        assert_eq!(read("moveTo", json!({ "x": 1, "y": 2 })), Ok(Input::MoveTo { x: 1, y: 2 }));
        assert_eq!(read("MoveTo", json!({ "x": 1, "y": 2 })), Ok(Input::MoveTo { x: 1, y: 2 }));
        assert_eq!(read("say", json!("hello")), Ok(Input::Say("hello".to_owned())));
        assert_eq!(read("swap", json!([1, 2])), Ok(Input::Swap(1, 2)));
        assert_eq!(read("pass", Value::Null), Ok(Input::Pass));
        assert_eq!(super::read::<Tagged>("moveTo", json!({ "x": 1 })).unwrap(), Tagged::MoveTo { x: 1 });
        assert_eq!(super::read::<Tagged>("pass", Value::Null).unwrap(), Tagged::Pass);
    }

    #[test]
    fn accepts_loosely_typed_json_from_game_engines() {
        #[derive(Debug, Clone, Default, PartialEq, Deserialize)]
        #[serde(default)]
        struct Unit {
            level: u8,
            items: Vec<u8>,
            runs: bool,
        }
        #[derive(Debug, PartialEq, Deserialize)]
        enum Order {
            Send { units: Vec<Unit> },
        }
        let send = |units: Vec<Value>| read::<Order>("send", json!({ "units": units }));
        let written = vec![json!({ "level": 3.0, "items": {}, "runs": null }); 100];
        assert_eq!(send(written).unwrap(), Order::Send { units: vec![Unit { level: 3, ..Unit::default() }; 100] });
        let problem = send(vec![json!([]), json!({ "level": 3.5 })]).unwrap_err().to_string();
        assert!(problem.contains("units[1].level"), "{problem}");
        assert_eq!(read::<Tagged>("moveTo", json!({ "x": 1.0 })).unwrap(), Tagged::MoveTo { x: 1 });
    }

    #[test]
    fn invalid_input_produces_an_error_that_explains_the_cause() {
        let problem = |message_type, data| read::<Input>(message_type, data).unwrap_err().to_string();
        assert!(problem("moveTo", json!({ "x": 1, "y": [3.5e38] })).contains("too large"));
        assert!(!problem("moveTo", json!({ "x": 1, "y": [3e38] })).contains("too large"));
        let wrong = [
            (problem("fly", Value::Null), "only moveTo, say, swap, pass"),
            (problem("", Value::Null), "moveTo"),
            (problem("moveTo", json!({ "x": 1 })), "`y`"),
            (problem("moveTo", json!(5)), "moveTo"),
            (problem("say", json!(5)), "string"),
            (read::<()>("say", json!(5)).unwrap_err().to_string(), "takes no messages"),
        ];
        for (problem, named) in wrong {
            assert!(problem.contains(named), "{problem:?} does not name {named}");
        }
    }
}
