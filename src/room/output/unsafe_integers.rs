//! Detects integers that JavaScript would round. The check runs during serialization, without a second pass.

use std::io::{self, Write};

use serde::{Serialize, ser::Error as _};
use serde_json::{
    Error, Serializer,
    ser::{CompactFormatter, Formatter},
};

use crate::state::SAFE_INTEGER_MAX;

/// Returns a value's JSON text, and whether it contains an integer that JavaScript would round.
pub(in crate::room) fn to_json(value: &(impl Serialize + ?Sized)) -> Result<(String, bool), Error> {
    let mut text = Vec::with_capacity(128);
    let mut detector = Detector::default();
    value.serialize(&mut Serializer::with_formatter(&mut text, &mut detector))?;
    Ok((String::from_utf8(text).map_err(Error::custom)?, detector.has_found))
}

#[derive(Default)]
struct Detector {
    /// Whether an object key is being written. Integer keys become strings, so JavaScript does not round them.
    is_in_key: bool,
    has_found: bool,
}

macro_rules! integers {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<W: Write + ?Sized>(&mut self, writer: &mut W, value: $type) -> io::Result<()> {
            self.has_found |= !self.is_in_key && u128::from(value.abs_diff(0)) > SAFE_INTEGER_MAX;
            CompactFormatter.$method(writer, value)
        })*
    };
}

impl Formatter for &mut Detector {
    integers! { write_i64: i64, write_u64: u64, write_i128: i128, write_u128: u128 }

    fn begin_object_key<W: Write + ?Sized>(&mut self, writer: &mut W, first: bool) -> io::Result<()> {
        self.is_in_key = true;
        CompactFormatter.begin_object_key(writer, first)
    }

    fn end_object_key<W: Write + ?Sized>(&mut self, _: &mut W) -> io::Result<()> {
        self.is_in_key = false;
        Ok(())
    }
}
