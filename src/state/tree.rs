//! A state as a client holds it. A clone shares everything that later patches leave unchanged.

use std::sync::Arc;

use serde::{
    Deserializer,
    de::{
        IntoDeserializer, Visitor,
        value::{BorrowedStrDeserializer, MapAccessDeserializer, MapDeserializer, SeqDeserializer},
    },
    forward_to_deserialize_any,
};
use serde_json::{Error, Map, Number, Value};

/// The fields of an object, in the order of the server: compact patches name them by position.
pub(super) type Fields = Vec<(Arc<str>, Tree)>;

/// A JSON value that is cloned in constant time.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) enum Tree {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    Text(Arc<str>),
    List(Arc<Vec<Self>>),
    Object(Arc<Fields>),
}

impl Tree {
    /// Applies a merge patch (RFC 7396). Without `is_deep`, top-level fields are replaced instead of merged.
    pub(crate) fn merge(&mut self, patch: Value, is_deep: bool) {
        let Value::Object(mut patch) = patch else { return *self = patch.into() };
        let change = |field: &mut Self, change: Value| {
            let is_kept = !change.is_null();
            if is_deep {
                field.merge(change, true);
            } else {
                *field = change.into();
            }
            is_kept
        };
        let mut shared = if let Self::Object(fields) = std::mem::take(self) { fields } else { Arc::default() };
        let fields = Arc::make_mut(&mut shared);
        fields.retain_mut(|(key, field)| patch.remove(&**key).is_none_or(|patch| change(field, patch)));
        for (key, patch) in patch {
            let mut field = Self::Null;
            if change(&mut field, patch) {
                fields.push((key.into(), field));
            }
        }
        *self = Self::Object(shared);
    }

    /// Sets the field at this path to null, which a merge patch cannot express.
    pub(crate) fn set_null(&mut self, path: &[String]) {
        let Some((name, rest)) = path.split_first() else { return *self = Self::Null };
        let Self::Object(fields) = self else { return };
        let fields = Arc::make_mut(fields);
        match fields.iter_mut().find(|(key, _)| **key == **name) {
            Some((_, field)) => field.set_null(rest),
            None if rest.is_empty() => fields.push((name.as_str().into(), Self::Null)),
            None => {}
        }
    }
}

impl From<Value> for Tree {
    fn from(value: Value) -> Self {
        let fields = |fields: Map<_, _>| fields.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(value),
            Value::Number(number) => Self::Number(number),
            Value::String(text) => Self::Text(text.into()),
            Value::Array(items) => Self::List(Arc::new(items.into_iter().map(Self::from).collect())),
            Value::Object(object) => Self::Object(Arc::new(fields(object))),
        }
    }
}

/// Defines methods that read a float as the nearest integer. Smoothing yields fractions.
macro_rules! integers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self {
                Tree::Number(number) if number.is_f64() => visit_rounded(number.as_f64().unwrap_or_default(), visitor),
                _ => self.deserialize_any(visitor),
            }
        }
    )*};
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the nearest integer is wanted")]
fn visit_rounded<'de, V: Visitor<'de>>(number: f64, visitor: V) -> Result<V::Value, Error> {
    if number < 0.0 { visitor.visit_i64(number.round() as i64) } else { visitor.visit_u64(number.round() as u64) }
}

impl<'de> Deserializer<'de> for &'de Tree {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self {
            Tree::Null => visitor.visit_unit(),
            Tree::Bool(value) => visitor.visit_bool(*value),
            Tree::Number(number) => number.deserialize_any(visitor),
            Tree::Text(text) => visitor.visit_borrowed_str(text),
            Tree::List(items) => SeqDeserializer::new(items.iter()).deserialize_any(visitor),
            Tree::Object(fields) => visitor.visit_map(entries(fields)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if matches!(self, Tree::Null) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self {
            Tree::Text(name) => visitor.visit_enum(BorrowedStrDeserializer::new(name)),
            Tree::Object(fields) => visitor.visit_enum(MapAccessDeserializer::new(entries(fields))),
            _ => self.deserialize_any(visitor),
        }
    }

    /// A number that is not finite arrives as null, and must not make the whole state unreadable.
    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if matches!(self, Tree::Null) { visitor.visit_f64(f64::NAN) } else { self.deserialize_any(visitor) }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_f64(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    integers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    forward_to_deserialize_any! {
        bool char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier
    }
}

impl<'de> IntoDeserializer<'de, Error> for &'de Tree {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

fn entries(fields: &Fields) -> MapDeserializer<'_, impl Iterator<Item = (Key<'_>, &Tree)>, Error> {
    MapDeserializer::new(fields.iter().map(|(key, value)| (Key(key), value)))
}

/// The key of a field. JSON writes the numbers and booleans that are keys of a map as text.
struct Key<'a>(&'a str);

macro_rules! parsed {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            serde_json::Deserializer::from_str(self.0).$method(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Key<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_str(self.0)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_enum(BorrowedStrDeserializer::new(self.0))
    }

    parsed! {
        deserialize_bool deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    forward_to_deserialize_any! {
        char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de, Error> for Key<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
