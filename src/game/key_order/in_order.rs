//! Writes and reads a `Value` with its keys in a given order.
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
use crate::state::Key;

const LAST: &(usize, KeyOrder) = &(usize::MAX, KeyOrder::Unknown);

#[derive(Clone, Copy)]
pub(super) struct InOrder<'a>(pub(super) &'a Value, pub(super) &'a KeyOrder);

impl<'a> InOrder<'a> {
    fn items(self, items: &'a [Value]) -> impl Iterator<Item = Self> {
        let orders = if let KeyOrder::List(orders) = self.1 { &orders[..] } else { &[] };
        items.iter().zip(orders.iter().chain(iter::repeat(&LAST.1))).map(|(item, order)| Self(item, order))
    }

    fn members(self, members: &'a Map<String, Value>) -> impl Iterator<Item = (&'a String, Self)> {
        let mut members: Vec<_> =
            members.iter().map(|(key, value)| (key, value, self.1.member(key).unwrap_or(LAST))).collect();
        members.sort_by_key(|(_, _, (position, _))| *position);
        members.into_iter().map(|(key, value, (_, order))| (key, Self(value, order)))
    }

    fn entries(
        self,
        members: &'a Map<String, Value>,
    ) -> MapDeserializer<'a, impl Iterator<Item = (Key<'a>, Self)>, Error> {
        MapDeserializer::new(self.members(members).map(|(key, value)| (Key(key), value)))
    }
}

impl Serialize for InOrder<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        match self.0 {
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
            self.0.$method(visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for InOrder<'a> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        match self.0 {
            Value::Array(items) => SeqDeserializer::new(self.items(items)).deserialize_any(visitor),
            Value::Object(members) => visitor.visit_map(self.entries(members)),
            value => value.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, name: &'static str, visitor: V) -> Result<V::Value> {
        // `RawValue` has such a name, and works only with the deserializers of its own crate.
        if name.starts_with('$') {
            return self.0.deserialize_newtype_struct(name, visitor);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.0.as_object().filter(|members| members.len() == 1) {
            Some(variant) => visitor.visit_enum(MapAccessDeserializer::new(self.entries(variant))),
            None => self.0.deserialize_enum(name, variants, visitor),
        }
    }

    numbers! {
        deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'a> IntoDeserializer<'a, Error> for InOrder<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
