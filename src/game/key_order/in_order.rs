//! Writes and reads a `Value` with its keys in a given order.
//!
//! Reading its text would not do: as text, the number that stands for infinity does not fit into an `f32`.

use std::{iter, marker::PhantomData};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor, value::MapAccessDeserializer},
    forward_to_deserialize_any,
};
use serde_json::{Error, Map, Result, Value};

use super::KeyOrder;

const LAST: &(usize, KeyOrder) = &(usize::MAX, KeyOrder::Unknown);

#[derive(Clone, Copy)]
pub(super) struct InOrder<'a>(pub(super) &'a Value, pub(super) &'a KeyOrder);

impl<'a> InOrder<'a> {
    pub(super) fn read<T: Deserialize<'a>>(self) -> Result<T> {
        self.read_seed(PhantomData)
    }

    fn read_seed<S: DeserializeSeed<'a>>(self, seed: S) -> Result<S::Value> {
        if self.0.is_array() || self.0.is_object() { seed.deserialize(self) } else { seed.deserialize(self.0) }
    }

    fn items(self, items: &'a [Value]) -> impl Iterator<Item = Self> {
        let orders = if let KeyOrder::List(orders) = self.1 { &orders[..] } else { &[] };
        items.iter().zip(orders.iter().chain(iter::repeat(&LAST.1))).map(|(item, order)| Self(item, order))
    }

    fn members(self, members: &'a Map<String, Value>) -> Members<'a> {
        let mut members: Vec<_> =
            members.iter().map(|(key, value)| (key, value, self.1.member(key).unwrap_or(LAST))).collect();
        members.sort_by_key(|(_, _, (position, _))| *position);
        let members: Vec<_> = members.into_iter().map(|(key, value, (_, order))| (key, Self(value, order))).collect();
        Members { rest: members.into_iter(), value: None }
    }
}

impl Serialize for InOrder<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        match self.0 {
            Value::Array(items) => serializer.collect_seq(self.items(items)),
            Value::Object(members) => serializer.collect_map(self.members(members).rest),
            value => value.serialize(serializer),
        }
    }
}

/// Only for an array or an object.
impl<'a> Deserializer<'a> for InOrder<'a> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        match self.0 {
            Value::Array(items) => {
                let mut items = Items(self.items(items));
                let read = visitor.visit_seq(&mut items)?;
                items.0.next().map_or(Ok(read), |_| Err(Error::custom("the array has too many items")))
            }
            Value::Object(members) => visitor.visit_map(self.members(members)),
            value => value.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_some(self)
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
            Some(variant) => visitor.visit_enum(MapAccessDeserializer::new(self.members(variant))),
            None => self.0.deserialize_enum(name, variants, visitor),
        }
    }

    forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct map struct identifier ignored_any
    }
}

struct Items<I>(I);

impl<'a, I: Iterator<Item = InOrder<'a>>> SeqAccess<'a> for Items<I> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.0.next().map(|item| item.read_seed(seed)).transpose()
    }
}

struct Members<'a> {
    rest: std::vec::IntoIter<(&'a String, InOrder<'a>)>,
    /// That of the key which was read last.
    value: Option<InOrder<'a>>,
}

impl<'a> MapAccess<'a> for Members<'a> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        let Some((key, value)) = self.rest.next() else { return Ok(None) };
        self.value = Some(value);
        // Only as a part of an object does serde_json read a key as a number or a boolean.
        Value::Object(Map::from_iter([(key.clone(), Value::Null)])).deserialize_map(OnlyKey(seed))
    }

    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value> {
        self.value.take().ok_or_else(|| Error::custom("a value is read before its key"))?.read_seed(seed)
    }
}

struct OnlyKey<S>(S);

impl<'a, S: DeserializeSeed<'a>> Visitor<'a> for OnlyKey<S> {
    type Value = Option<S::Value>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> std::result::Result<Self::Value, A::Error> {
        Ok(map.next_entry_seed(self.0, PhantomData::<IgnoredAny>)?.map(|(key, _)| key))
    }
}
