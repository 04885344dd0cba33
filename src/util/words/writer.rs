//! Records a value in words.

use std::fmt::Display;

use serde::{Serialize, Serializer, ser};

use super::{DEPTH_MAX, MARK, NAME_SHIFT, PAYLOAD_SHIFT, QUOTING_MARK, names::Names, tag};

/// A byte that is inserted into a text changes all of its later words.
pub(super) const TEXT_BYTES_MAX: usize = 1024;
/// The unit struct that stands for the quoted value.
pub(super) const QUOTED: Name = "$roomraft::quoted";

type Name = &'static str;
type Written<T = ()> = Result<T, Refused>;

#[derive(Debug, thiserror::Error)]
#[error("the value cannot be written in words")]
pub struct Refused;

impl ser::Error for Refused {
    fn custom<T: Display>(_: T) -> Self {
        Self
    }
}

/// Writes the versions of one value. Its names keep their numbers from one to the next.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    pub(super) bytes: Vec<u8>,
    last_length: usize,
    pub(super) names: Names,
    /// The name for the next head, shifted to its place.
    pub(super) field: u32,
    depth: usize,
    /// The words of a quoted value, until they have their place.
    pub(super) quoted: Option<Vec<u8>>,
}

impl Writer {
    /// Records a list of the values that `fill` adds. Returns `None` if `fill` does.
    pub(crate) fn list(&mut self, fill: impl FnOnce(&mut Self) -> Option<()>) -> Option<Vec<u8>> {
        self.bytes = Vec::with_capacity(self.last_length / 8 * 9);
        self.field = 0;
        self.depth = 0;
        self.bytes.extend_from_slice(&MARK);
        self.open(tag::LIST).ok()?;
        fill(self)?;
        self.close();
        let names_at = u32::try_from(self.bytes.len()).ok()?;
        for number in 0..self.names.all.len() {
            self.text(self.names.all[number]).ok()?;
        }
        self.bytes.extend_from_slice(&names_at.to_le_bytes());
        self.last_length = self.bytes.len();
        Some(std::mem::take(&mut self.bytes))
    }

    /// Returns `None` for what JSON refuses, and for NaN, infinity, floats as keys, and values beyond the limits of
    /// depth, text and names.
    pub(crate) fn add(&mut self, value: &impl Serialize) -> Option<()> {
        value.serialize(self).ok()
    }

    #[inline]
    fn take_head(&mut self, tag: u32, payload: u16) -> u32 {
        tag | std::mem::take(&mut self.field) | u32::from(payload) << PAYLOAD_SHIFT
    }

    #[inline]
    pub(super) fn one_word(&mut self, tag: u32, payload: u16) {
        let head = self.take_head(tag, payload);
        self.bytes.extend_from_slice(&head.to_le_bytes());
    }

    #[inline]
    fn two_words(&mut self, tag: u32, payload: u16, second: u32) {
        let both = u64::from(self.take_head(tag, payload)) | u64::from(second) << 32;
        self.bytes.extend_from_slice(&both.to_le_bytes());
    }

    #[inline]
    fn integer(&mut self, is_negative: bool, magnitude: u128) {
        let sign = if is_negative { tag::NEGATIVE } else { 0 };
        match u16::try_from(magnitude) {
            Ok(small) => self.one_word(tag::INTEGER_16 | sign, small),
            Err(_) => self.large_integer(sign, magnitude),
        }
    }

    fn large_integer(&mut self, sign: u32, magnitude: u128) {
        if let Ok(high) = u16::try_from(magnitude >> 32) {
            #[expect(clippy::cast_possible_truncation, reason = "these are the low bits")]
            self.two_words(tag::INTEGER_48 | sign, high, magnitude as u32);
        } else {
            self.one_word(tag::INTEGER_128 | sign, 0);
            self.bytes.extend_from_slice(&magnitude.to_le_bytes());
        }
    }

    fn text(&mut self, text: &str) -> Written {
        require(text.len() <= TEXT_BYTES_MAX)?;
        self.one_word(tag::TEXT, u16::try_from(text.len()).or(Err(Refused))?);
        self.bytes.extend_from_slice(text.as_bytes());
        self.bytes.extend_from_slice(&[0; 3]);
        self.bytes.truncate(self.bytes.len() / 4 * 4);
        Ok(())
    }

    fn place_quoted(&mut self) -> Written {
        let words = self.quoted.take().ok_or(Refused)?;
        self.bytes[..MARK.len()].copy_from_slice(&QUOTING_MARK);
        self.one_word(tag::QUOTED, 0);
        self.bytes.extend_from_slice(&words);
        Ok(())
    }

    #[inline]
    fn name_next(&mut self, name: Name) -> Written {
        self.field = u32::from(self.names.number(name).ok_or(Refused)?) << NAME_SHIFT;
        Ok(())
    }

    #[inline]
    fn open(&mut self, tag: u32) -> Written<&mut Self> {
        self.depth += 1;
        require(self.depth <= DEPTH_MAX)?;
        self.one_word(tag, 0);
        Ok(self)
    }

    /// As in JSON, a variant is an object with one field.
    #[inline]
    fn open_variant(&mut self, variant: Name) -> Written<&mut Self> {
        self.open(tag::STRUCT)?.name_next(variant)?;
        Ok(self)
    }

    #[inline]
    fn close(&mut self) {
        self.depth -= 1;
        self.one_word(tag::END, 0);
    }
}

#[inline]
fn require(condition: bool) -> Written {
    if condition { Ok(()) } else { Err(Refused) }
}

macro_rules! integers {
    ($($unsigned:ident: $u:ty, $signed:ident: $i:ty;)*) => { $(
        #[inline]
        fn $unsigned(self, value: $u) -> Written {
            self.integer(false, value.into());
            Ok(())
        }

        #[inline]
        fn $signed(self, value: $i) -> Written {
            self.integer(value < 0, value.unsigned_abs().into());
            Ok(())
        }
    )* };
}

impl Serializer for &mut Writer {
    type Ok = ();
    type Error = Refused;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    integers! {
        serialize_u8: u8, serialize_i8: i8;
        serialize_u16: u16, serialize_i16: i16;
        serialize_u32: u32, serialize_i32: i32;
        serialize_u64: u64, serialize_i64: i64;
        serialize_u128: u128, serialize_i128: i128;
    }

    #[inline]
    fn serialize_bool(self, value: bool) -> Written {
        self.one_word(tag::BOOL, value.into());
        Ok(())
    }

    #[inline]
    fn serialize_f32(self, value: f32) -> Written {
        self.two_words(tag::F32, 0, value.to_bits());
        require(value.is_finite())
    }

    #[inline]
    fn serialize_f64(self, value: f64) -> Written {
        self.one_word(tag::F64, 0);
        self.bytes.extend_from_slice(&value.to_le_bytes());
        require(value.is_finite())
    }

    fn serialize_char(self, value: char) -> Written {
        self.text(value.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(self, value: &str) -> Written {
        self.text(value)
    }

    fn serialize_bytes(self, value: &[u8]) -> Written {
        self.collect_seq(value)
    }

    #[inline]
    fn serialize_none(self) -> Written {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        value.serialize(self)
    }

    #[inline]
    fn serialize_unit(self) -> Written {
        self.one_word(tag::NULL, 0);
        Ok(())
    }

    fn serialize_unit_struct(self, name: Name) -> Written {
        if name == QUOTED { self.place_quoted() } else { self.serialize_unit() }
    }

    #[inline]
    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Written {
        let number = self.names.number(variant).ok_or(Refused)?;
        self.one_word(tag::NAME, number);
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Written {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: Name, _: u32, variant: Name, value: &T) -> Written {
        value.serialize(self.open_variant(variant)?)?;
        self.close();
        Ok(())
    }

    #[inline]
    fn serialize_seq(self, _: Option<usize>) -> Written<Self> {
        self.open(tag::LIST)
    }

    #[inline]
    fn serialize_tuple(self, _: usize) -> Written<Self> {
        self.open(tag::LIST)
    }

    #[inline]
    fn serialize_tuple_struct(self, _: Name, _: usize) -> Written<Self> {
        self.open(tag::LIST)
    }

    fn serialize_tuple_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Written<Self> {
        self.open_variant(variant)?.open(tag::LIST)
    }

    #[inline]
    fn serialize_map(self, _: Option<usize>) -> Written<Self> {
        self.open(tag::MAP)
    }

    #[inline]
    fn serialize_struct(self, name: Name, _: usize) -> Written<Self> {
        // A `RawValue`, or a number with serde_json's `arbitrary_precision`.
        self.open(if name.starts_with("$serde_json::private::") { tag::RAW } else { tag::STRUCT })
    }

    fn serialize_struct_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Written<Self> {
        self.open_variant(variant)?.open(tag::STRUCT)
    }
}

macro_rules! compounds {
    ($($kind:ident: $method:ident($($name:ident)?), $levels:literal;)*) => { $(
        impl ser::$kind for &mut Writer {
            type Ok = ();
            type Error = Refused;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Written {
                $(self.name_next($name)?;)?
                value.serialize(&mut **self)
            }

            #[inline]
            fn end(self) -> Written {
                (0..$levels).for_each(|_| self.close());
                Ok(())
            }
        }
    )* };
}

compounds! {
    SerializeSeq: serialize_element(), 1;
    SerializeTuple: serialize_element(), 1;
    SerializeTupleStruct: serialize_field(), 1;
    SerializeTupleVariant: serialize_field(), 2;
    SerializeStruct: serialize_field(name), 1;
    SerializeStructVariant: serialize_field(name), 2;
}

impl ser::SerializeMap for &mut Writer {
    type Ok = ();
    type Error = Refused;

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Written {
        let start = self.bytes.len();
        key.serialize(&mut **self)?;
        require(self.bytes.get(start).is_some_and(|first| u32::from(*first) <= tag::NAME))
    }

    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        value.serialize(&mut **self)
    }

    #[inline]
    fn end(self) -> Written {
        self.close();
        Ok(())
    }
}
