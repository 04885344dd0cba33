//! Reads a [`Tree`] as a type of the game, and notes the numbers that may differ from the room's.

use std::{cell::RefCell, ptr};

use serde::{
    Deserializer,
    de::{
        IntoDeserializer, Visitor,
        value::{BorrowedStrDeserializer, MapAccessDeserializer, MapDeserializer, SeqDeserializer},
    },
    forward_to_deserialize_any,
};
use serde_json::{Error, Number};

use super::tree::{Fields, Tree};
use crate::util::{json_key::Key, large_integer::LargeInteger};

/// Enough for a report. A state may have thousands.
const NOTES_MAX: usize = 8;
/// From 2^52 on, the compact encoding has an integer as a float. From 2^53 on, that may be another number.
const SENT_AS_FLOAT: f64 = 4_503_599_627_370_496.0;
const ROUNDED: f64 = 2.0 * SENT_AS_FLOAT;

/// The values of a tree that were not read exactly.
#[derive(Debug, Default)]
pub(crate) struct Inexact {
    /// Large floats that were read as integers.
    pub(crate) rounded: Notes,
    /// Nulls that were read as NaN.
    pub(crate) not_finite: Notes,
}

/// Values by their address, which costs less than a path. They are only compared.
#[derive(Debug, Default)]
pub(crate) struct Notes(RefCell<Vec<*const Tree>>);

impl Notes {
    /// `root` is the tree that was read.
    pub(crate) fn paths(&self, root: &Tree) -> Vec<String> {
        let notes = self.0.borrow();
        if notes.is_empty() { Vec::new() } else { root.paths(&|value| notes.contains(&ptr::from_ref(value))) }
    }

    fn add(&self, value: &Tree) {
        let mut notes = self.0.borrow_mut();
        if notes.len() < NOTES_MAX {
            notes.push(value);
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct TreeReader<'de> {
    tree: &'de Tree,
    inexact: &'de Inexact,
    guesses_integers: bool,
}

impl<'de> TreeReader<'de> {
    #[inline]
    pub(crate) fn new(tree: &'de Tree, inexact: &'de Inexact) -> Self {
        Self { tree, inexact, guesses_integers: false }
    }

    /// Also takes a string of digits for an integer where the type does not say what it expects, as in a tagged enum.
    pub(crate) fn guessing_integers(self) -> Self {
        Self { guesses_integers: true, ..self }
    }

    #[inline]
    fn entries(self, fields: &'de Fields) -> MapDeserializer<'de, impl Iterator<Item = (Key<'de>, Self)>, Error> {
        MapDeserializer::new(fields.iter().map(move |(key, tree)| (Key(key), Self { tree, ..self })))
    }

    /// Reads a float as the nearest integer. Smoothing yields fractions.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the nearest integer is wanted")]
    fn visit_rounded<V: Visitor<'de>>(self, float: f64, visitor: V) -> Result<V::Value, Error> {
        if float.abs() >= ROUNDED {
            self.inexact.rounded.add(self.tree);
        }
        if float < 0.0 { visitor.visit_i64(float.round() as i64) } else { visitor.visit_u64(float.round() as u64) }
    }
}

#[inline]
fn float(number: &Number) -> Option<f64> {
    number.as_f64().filter(|_| number.is_f64())
}

/// Inside a tagged enum or a flattened struct, serde reads a float from an integer, but not the reverse.
#[inline]
fn may_be_integer(float: f64) -> bool {
    (SENT_AS_FLOAT..=2_f64.powi(if float < 0.0 { 63 } else { 64 })).contains(&float.abs())
}

macro_rules! integers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.tree {
                Tree::Number(number) if let Some(float) = float(number) => self.visit_rounded(float, visitor),
                _ => self.guessing_integers().deserialize_any(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for TreeReader<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.tree {
            Tree::Null => visitor.visit_unit(),
            Tree::Bool(value) => visitor.visit_bool(*value),
            Tree::Number(number) => match float(number) {
                Some(float) if may_be_integer(float) => self.visit_rounded(float, visitor),
                _ => number.deserialize_any(visitor),
            },
            Tree::Text(text)
                if self.guesses_integers
                    && let Some(integer) = LargeInteger::parse(text) =>
            {
                integer.visit(visitor)
            }
            Tree::Text(text) => visitor.visit_borrowed_str(text),
            Tree::List(items) => {
                SeqDeserializer::new(items.iter().map(|tree| Self { tree, ..self })).deserialize_any(visitor)
            }
            Tree::Object(fields) => visitor.visit_map(self.entries(fields)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if matches!(self.tree, Tree::Null) { visitor.visit_none() } else { visitor.visit_some(self) }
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
        match self.tree {
            Tree::Text(name) => visitor.visit_enum(BorrowedStrDeserializer::new(name)),
            Tree::Object(fields) => visitor.visit_enum(MapAccessDeserializer::new(self.entries(fields))),
            _ => self.deserialize_any(visitor),
        }
    }

    /// A number that is not finite arrives as null, and must not make the whole state unreadable.
    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.tree {
            Tree::Null => {
                self.inexact.not_finite.add(self.tree);
                visitor.visit_f64(f64::NAN)
            }
            Tree::Number(number) => number.deserialize_any(visitor),
            _ => self.guessing_integers().deserialize_any(visitor),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_f64(visitor)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        Self { guesses_integers: false, ..self }.deserialize_any(visitor)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    integers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    forward_to_deserialize_any! {
        bool char bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier
    }
}

impl<'de> IntoDeserializer<'de, Error> for TreeReader<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
