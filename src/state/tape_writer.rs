//! A serde serializer that writes to a [`Tape`], with the same structure as JSON.
//!
//! Derived code in the game's crate calls these methods for every field of a state. They are marked `#[inline]` so that
//! they can be inlined across crates.

use std::{fmt::Display, io::Write as _};

use serde::{
    Serialize, Serializer,
    ser::{
        Error, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
        SerializeTupleStruct, SerializeTupleVariant,
    },
};

use super::{
    rounding::{HUNDREDTHS, Rounding, TENTHS},
    tape::{INT, LARGE, Node, Number, Tape, Unwritable},
};
use crate::util::json_text::is_large;

impl Error for Unwritable {
    fn custom<T: Display>(problem: T) -> Self {
        Self(problem.to_string())
    }
}

impl Tape {
    #[inline]
    fn push(&mut self, node: Node) {
        self.nodes.push(node);
    }

    #[inline]
    fn push_number(&mut self, number: Number) {
        self.push(Node::Number(number));
    }

    #[cold]
    fn push_non_finite(&mut self, number: f64) {
        self.non_finite.push((self.nodes.len(), number));
        self.push(Node::Null);
    }

    #[inline]
    fn quotes(&self, magnitude: u128) -> bool {
        is_large(magnitude) && self.quotes_integers
    }

    #[inline]
    pub(super) fn push_text(&mut self, text: &str) {
        let start = place(self.text.len());
        self.text.extend_from_slice(text.as_bytes());
        self.push(Node::Text { start, bytes: place(text.len()) });
    }

    #[inline]
    fn open(&mut self, variant: Option<&'static str>) -> Open<'_> {
        let variant = variant.map(|name| self.open_variant(name));
        let start = self.nodes.len();
        self.push(Node::Null);
        Open { tape: self, start, count: 0, variant }
    }

    /// Starts the object that wraps an enum variant, and returns its index.
    fn open_variant(&mut self, name: &'static str) -> usize {
        let start = self.nodes.len();
        self.push(Node::Null);
        self.push(Node::Name(name));
        start
    }

    fn close_variant(&mut self, start: usize) {
        let nodes = place(self.nodes.len() - start - 1);
        if let Some(node) = self.nodes.get_mut(start) {
            *node = Node::Object { pairs: 1, nodes };
        }
    }

    /// Converts the last written node, which is no string, to a string key.
    fn stringify_key(&mut self, at: usize) -> Result<(), Unwritable> {
        let start = place(self.text.len());
        let written = match self.nodes.get(at) {
            Some(&Node::Number(number)) => number.write(&mut self.text),
            Some(Node::Bool(value)) => write!(self.text, "{value}"),
            _ => return Err(Unwritable("the keys of a map must be texts or numbers".to_owned())),
        };
        written.map_err(Unwritable::custom)?;
        self.nodes[at] = Node::Text { start, bytes: place(self.text.len()) - start };
        Ok(())
    }

    /// Rounds the number that was written last.
    #[inline]
    fn round(&mut self, at: usize, rounding: Rounding) {
        if let Some(Node::Number(number)) = self.nodes.get_mut(at) {
            *number = rounding.apply(*number).unwrap_or(*number);
        }
    }
}

/// Converts a count or an offset to `u32`, saturating. `write` rejects tapes that overflow.
#[inline]
pub(super) fn place(place: usize) -> u32 {
    u32::try_from(place).unwrap_or(u32::MAX)
}

/// A list or an object that is being written.
#[derive(Debug)]
pub struct Open<'a> {
    tape: &'a mut Tape,
    start: usize,
    count: u32,
    /// The index of the object that wraps an enum variant.
    variant: Option<usize>,
}

impl Open<'_> {
    #[inline]
    fn item(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Unwritable> {
        self.count += 1;
        value.serialize(&mut *self.tape)
    }

    #[inline]
    fn close(self, node: fn(u32, u32) -> Node) {
        let nodes = place(self.tape.nodes.len() - self.start - 1);
        if let Some(start) = self.tape.nodes.get_mut(self.start) {
            *start = node(self.count, nodes);
        }
        if let Some(variant) = self.variant {
            self.tape.close_variant(variant);
        }
    }

    #[inline]
    fn close_list(self) {
        self.close(|items, nodes| Node::List { items, nodes });
    }

    #[inline]
    fn close_object(self) {
        self.close(|pairs, nodes| Node::Object { pairs, nodes });
    }
}

/// Implements the methods for integer types of up to 32 bits.
macro_rules! numbers {
    ($($method:ident: $type:ty),* $(,)?) => {
        $(#[inline]
        fn $method(self, number: $type) -> Result<(), Unwritable> {
            self.push_number(Number::whole(INT, number.into()));
            Ok(())
        })*
    };
}

impl<'a> Serializer for &'a mut Tape {
    type Ok = ();
    type Error = Unwritable;
    type SerializeSeq = Open<'a>;
    type SerializeTuple = Open<'a>;
    type SerializeTupleStruct = Open<'a>;
    type SerializeTupleVariant = Open<'a>;
    type SerializeMap = Open<'a>;
    type SerializeStruct = Open<'a>;
    type SerializeStructVariant = Open<'a>;

    numbers! {
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32,
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32,
    }

    // As in JSON, NaN and infinity become null.

    #[inline]
    fn serialize_f32(self, number: f32) -> Result<(), Unwritable> {
        if number.is_finite() {
            self.push_number(Number::single(number));
        } else {
            self.push_non_finite(number.into());
        }
        Ok(())
    }

    #[inline]
    fn serialize_f64(self, number: f64) -> Result<(), Unwritable> {
        if number.is_finite() {
            self.push_number(Number::double(number));
        } else {
            self.push_non_finite(number);
        }
        Ok(())
    }

    #[inline]
    fn serialize_i64(self, number: i64) -> Result<(), Unwritable> {
        if self.quotes(number.unsigned_abs().into()) {
            return self.collect_str(&number);
        }
        self.push_number(Number::whole(INT, number));
        Ok(())
    }

    #[inline]
    fn serialize_u64(self, number: u64) -> Result<(), Unwritable> {
        if self.quotes(number.into()) {
            return self.collect_str(&number);
        }
        let large = Number { kind: LARGE, bits: number };
        self.push_number(i64::try_from(number).map_or(large, |number| Number::whole(INT, number)));
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "clients have no whole numbers of this size")]
    fn serialize_i128(self, number: i128) -> Result<(), Unwritable> {
        if self.quotes(number.unsigned_abs()) {
            return self.collect_str(&number);
        }
        match i64::try_from(number) {
            Ok(number) => self.serialize_i64(number),
            Err(_) => self.serialize_f64(number as f64),
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "clients have no whole numbers of this size")]
    fn serialize_u128(self, number: u128) -> Result<(), Unwritable> {
        if self.quotes(number) {
            return self.collect_str(&number);
        }
        match u64::try_from(number) {
            Ok(number) => self.serialize_u64(number),
            Err(_) => self.serialize_f64(number as f64),
        }
    }

    #[inline]
    fn serialize_bool(self, value: bool) -> Result<(), Unwritable> {
        self.push(Node::Bool(value));
        Ok(())
    }

    fn serialize_char(self, value: char) -> Result<(), Unwritable> {
        self.push_text(value.encode_utf8(&mut [0; 4]));
        Ok(())
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<(), Unwritable> {
        self.push_text(text);
        Ok(())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<(), Unwritable> {
        bytes.serialize(self)
    }

    fn serialize_none(self) -> Result<(), Unwritable> {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Unwritable> {
        value.serialize(self)
    }

    #[inline]
    fn serialize_unit(self) -> Result<(), Unwritable> {
        self.push(Node::Null);
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<(), Unwritable> {
        self.serialize_unit()
    }

    #[inline]
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<(), Unwritable> {
        self.push(Node::Name(variant));
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<(), Unwritable> {
        let at = self.nodes.len();
        value.serialize(&mut *self)?;
        if let Some(rounding) = [TENTHS, HUNDREDTHS].into_iter().find(|rounding| rounding.name == name) {
            self.round(at, rounding);
        }
        Ok(())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<(), Unwritable> {
        let start = self.open_variant(variant);
        value.serialize(&mut *self)?;
        self.close_variant(start);
        Ok(())
    }

    #[inline]
    fn serialize_seq(self, _: Option<usize>) -> Result<Open<'a>, Unwritable> {
        Ok(self.open(None))
    }

    fn serialize_tuple(self, _: usize) -> Result<Open<'a>, Unwritable> {
        Ok(self.open(None))
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Open<'a>, Unwritable> {
        Ok(self.open(None))
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Open<'a>, Unwritable> {
        Ok(self.open(Some(variant)))
    }

    #[inline]
    fn serialize_map(self, _: Option<usize>) -> Result<Open<'a>, Unwritable> {
        Ok(self.open(None))
    }

    #[inline]
    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Open<'a>, Unwritable> {
        Ok(self.open(None))
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Open<'a>, Unwritable> {
        Ok(self.open(Some(variant)))
    }
}

/// Implements the serde traits for sequences, tuples and structs.
macro_rules! compounds {
    ($($kind:ident: $method:ident($($key:ident)?), $close:ident;)*) => {
        $(impl $kind for Open<'_> {
            type Ok = ();
            type Error = Unwritable;

            fn $method<T: Serialize + ?Sized>(&mut self, $($key: &'static str,)? value: &T) -> Result<(), Unwritable> {
                $(self.tape.push(Node::Name($key));)?
                self.item(value)
            }

            #[inline]
            fn end(self) -> Result<(), Unwritable> {
                self.$close();
                Ok(())
            }
        })*
    };
}

compounds! {
    SerializeSeq: serialize_element(), close_list;
    SerializeTuple: serialize_element(), close_list;
    SerializeTupleStruct: serialize_field(), close_list;
    SerializeTupleVariant: serialize_field(), close_list;
    SerializeStruct: serialize_field(key), close_object;
    SerializeStructVariant: serialize_field(key), close_object;
}

impl SerializeMap for Open<'_> {
    type Ok = ();
    type Error = Unwritable;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Unwritable> {
        let at = self.tape.nodes.len();
        key.serialize(&mut *self.tape)?;
        match self.tape.nodes.get(at) {
            Some(Node::Text { .. } | Node::Name(_)) => Ok(()),
            _ => self.tape.stringify_key(at),
        }
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Unwritable> {
        self.item(value)
    }

    #[inline]
    fn end(self) -> Result<(), Unwritable> {
        self.close_object();
        Ok(())
    }
}
