//! Writes and reads a `Value` with its keys in a given order. It reads large integers from strings too.
//!
//! Reading its text would not do: as text, the number that stands for infinity does not fit into an `f32`.

use std::iter;

use serde::{
    Deserializer, Serialize, Serializer,
    de::{
        IntoDeserializer, Visitor,
        value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer},
    },
    forward_to_deserialize_any,
};
use serde_json::{Error, Map, Result, Value};

use super::KeyOrder;
use crate::util::{json_key::Key, large_integer::LargeInteger};

const LAST: &(usize, KeyOrder) = &(usize::MAX, KeyOrder::Unknown);

#[derive(Clone, Copy)]
pub(crate) struct InOrder<'a> {
    pub(crate) value: &'a Value,
    order: &'a KeyOrder,
    /// Whether a string of digits is an integer also where the type does not say what it expects.
    guesses_integers: bool,
}

impl<'a> InOrder<'a> {
    pub(super) fn new(value: &'a Value, order: &'a KeyOrder) -> Self {
        Self { value, order, guesses_integers: false }
    }

    /// Calls `read`, and once more if it may have failed for an integer in a string: serde reads the content of a tagged
    /// enum or a flattened struct before it knows the types.
    pub(crate) fn read<T, E>(self, read: impl Fn(Self) -> std::result::Result<T, E>) -> std::result::Result<T, E> {
        read(self).or_else(|error| {
            let guessed = has_large_integer(self.value).then(|| read(Self { guesses_integers: true, ..self }));
            guessed.and_then(std::result::Result::ok).ok_or(error)
        })
    }

    /// A struct takes its fields in any order, so a lazy order is read only if their values have one.
    pub(crate) fn for_struct(self) -> Self {
        let is_flat = |fields: &Map<String, Value>| !fields.values().any(KeyOrder::matters_for);
        let needs_none = self.order.text().is_some() && self.value.as_object().is_some_and(is_flat);
        if needs_none { Self { order: &LAST.1, ..self } } else { self }
    }

    fn large_integer(self) -> Option<LargeInteger> {
        LargeInteger::parse(self.value.as_str()?)
    }

    fn items(self, items: &'a [Value]) -> impl Iterator<Item = Self> {
        let orders = if let KeyOrder::List(orders) = self.order.resolved() { &orders[..] } else { &[] };
        items.iter().zip(orders.iter().chain(iter::repeat(&LAST.1))).map(move |(value, order)| Self {
            value,
            order,
            ..self
        })
    }

    fn members(self, members: &'a Map<String, Value>) -> impl Iterator<Item = (&'a String, Self)> {
        let mut members: Vec<_> =
            members.iter().map(|(key, value)| (key, value, self.order.member(key).unwrap_or(LAST))).collect();
        members.sort_by_key(|(_, _, (position, _))| *position);
        members.into_iter().map(move |(key, value, (_, order))| (key, Self { value, order, ..self }))
    }

    fn entries(
        self,
        members: &'a Map<String, Value>,
    ) -> MapDeserializer<'a, impl Iterator<Item = (Key<'a>, Self)>, Error> {
        MapDeserializer::new(self.members(members).map(|(key, value)| (Key(key), value)))
    }
}

impl<'a> From<&'a Value> for InOrder<'a> {
    fn from(value: &'a Value) -> Self {
        Self::new(value, &LAST.1)
    }
}

fn has_large_integer(value: &Value) -> bool {
    match value {
        Value::String(text) => LargeInteger::parse(text).is_some(),
        Value::Array(items) => items.iter().any(has_large_integer),
        Value::Object(members) => members.values().any(has_large_integer),
        _ => false,
    }
}

impl Serialize for InOrder<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        match self.value {
            Value::Array(items) => serializer.collect_seq(self.items(items)),
            Value::Object(members) => serializer.collect_map(self.members(members)),
            value => value.serialize(serializer),
        }
    }
}

/// With the feature `arbitrary_precision`, `deserialize_any` may give a number as a map.
macro_rules! numbers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
            match self.large_integer() {
                Some(integer) => integer.visit(visitor),
                None => self.value.$method(visitor),
            }
        }
    )*};
}

impl<'a> Deserializer<'a> for InOrder<'a> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        match self.value {
            Value::Array(items) => SeqDeserializer::new(self.items(items)).deserialize_any(visitor),
            Value::Object(members) => visitor.visit_map(self.entries(members)),
            _ if self.guesses_integers
                && let Some(integer) = self.large_integer() =>
            {
                integer.visit(visitor)
            }
            value => value.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        if self.value.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, name: &'static str, visitor: V) -> Result<V::Value> {
        // `RawValue` has such a name, and works only with the deserializers of its own crate.
        if name.starts_with('$') {
            return self.value.deserialize_newtype_struct(name, visitor);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.value.as_object().filter(|members| members.len() == 1) {
            Some(variant) => visitor.visit_enum(MapAccessDeserializer::new(self.entries(variant))),
            None => self.value.deserialize_enum(name, variants, visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value> {
        self.for_struct().deserialize_any(visitor)
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.value.deserialize_str(visitor)
    }

    fn deserialize_string<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.value.deserialize_string(visitor)
    }

    /// The visitor of a struct variant would take a list too.
    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        if self.value.is_object() { self.deserialize_any(visitor) } else { self.value.deserialize_map(visitor) }
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        if self.value.is_array() { self.deserialize_any(visitor) } else { self.value.deserialize_seq(visitor) }
    }

    numbers! {
        deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool char bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }
}

impl<'a> IntoDeserializer<'a, Error> for InOrder<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
