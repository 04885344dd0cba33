//! Writes and compares JSON text without building a `Value`, which can take twenty times the memory of its text.

use std::{
    fmt::Display,
    hash::{DefaultHasher, Hasher},
    io::{self, Write},
    ops::Range,
};

use serde::{Serialize, ser::Error as _};
use serde_json::{
    Value,
    ser::{CompactFormatter, Formatter},
};

/// JavaScript's `Number.MAX_SAFE_INTEGER`. A larger float may be a rounded integer.
pub(crate) const SAFE_INTEGER_MAX: u64 = (1 << 53) - 1;
/// The only `f32`, with its negative, whose shortest text gives another number if it is read through an `f64`.
const ROUNDED_TWICE: f32 = 7.038_531e-26;
/// How many digits of a number Godot reads, including leading zeros.
const GODOT_DIGITS_MAX: u8 = 18;

/// Whether JavaScript may round an integer of this size.
#[inline]
pub(crate) fn is_large(magnitude: u128) -> bool {
    magnitude > SAFE_INTEGER_MAX.into()
}

/// What [`write_json`] has seen.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct Written {
    /// NaN and infinity are written as null too.
    pub(crate) has_null: bool,
    /// Whether the text has raw JSON or an integer above 64 bits, which a `Value` would change or refuse.
    pub(crate) differs_from_value: bool,
    /// Whether integers from 2^53 on are written as strings.
    quotes_integers: bool,
    is_in_key: bool,
    f32_text: F32Text,
}

/// How an `f32` is written.
#[derive(Debug, Default, Clone, Copy)]
enum F32Text {
    /// As the equal `f64`, which is what a `Value` holds.
    #[default]
    Exact,
    /// With the fewest digits that restore it, also through an `f64`.
    Restorable,
    /// With the fewest digits, as `serde_json` writes it.
    Shortest,
}

/// Appends the same JSON as `serde_json::to_value` would produce, apart from the order of keys.
pub(crate) fn write_json(value: &impl Serialize, bytes: &mut Vec<u8>) -> serde_json::Result<Written> {
    write(value, bytes, Written::default())
}

/// Like [`write_json`], but writes an `f32` with the fewest digits that restore it. Read as an `f64`, that text is a
/// slightly different number.
pub(crate) fn write_short_json(value: &impl Serialize, bytes: &mut Vec<u8>) -> serde_json::Result<Written> {
    write(value, bytes, Written { f32_text: F32Text::Restorable, ..Written::default() })
}

/// Returns the text that `serde_json::to_string` would. With `quotes_integers`, those from 2^53 on become strings.
pub(crate) fn message_json(value: &(impl Serialize + ?Sized), quotes_integers: bool) -> serde_json::Result<String> {
    let mut bytes = Vec::with_capacity(128);
    write(value, &mut bytes, Written { f32_text: F32Text::Shortest, quotes_integers, ..Written::default() })?;
    String::from_utf8(bytes).map_err(serde_json::Error::custom)
}

fn write(value: &(impl Serialize + ?Sized), bytes: &mut Vec<u8>, mut written: Written) -> serde_json::Result<Written> {
    value.serialize(&mut serde_json::Serializer::with_formatter(bytes, &mut written))?;
    Ok(written)
}

impl Written {
    #[inline]
    fn quotes(&self, magnitude: u128) -> bool {
        // A key has its quotes already.
        is_large(magnitude) && self.quotes_integers && !self.is_in_key
    }
}

#[cold]
fn quote<W: ?Sized + Write>(writer: &mut W, integer: &dyn Display) -> io::Result<()> {
    write!(writer, "\"{integer}\"")
}

impl Formatter for &mut Written {
    fn write_null<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.has_null = true;
        writer.write_all(b"null")
    }

    fn begin_object_key<W: ?Sized + Write>(&mut self, writer: &mut W, first: bool) -> io::Result<()> {
        self.is_in_key = true;
        CompactFormatter.begin_object_key(writer, first)
    }

    fn end_object_key<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.is_in_key = false;
        Ok(())
    }

    fn write_f32<W: ?Sized + Write>(&mut self, writer: &mut W, value: f32) -> io::Result<()> {
        let is_short = match self.f32_text {
            F32Text::Exact => false,
            F32Text::Restorable => value.abs().to_bits() != ROUNDED_TWICE.to_bits(),
            F32Text::Shortest => true,
        };
        // A key is a string, and has the short text in a `Value` too.
        if is_short || self.is_in_key {
            CompactFormatter.write_f32(writer, value)
        } else {
            self.write_f64(writer, value.into())
        }
    }

    fn write_i64<W: ?Sized + Write>(&mut self, writer: &mut W, value: i64) -> io::Result<()> {
        if self.quotes(value.unsigned_abs().into()) {
            return quote(writer, &value);
        }
        CompactFormatter.write_i64(writer, value)
    }

    fn write_u64<W: ?Sized + Write>(&mut self, writer: &mut W, value: u64) -> io::Result<()> {
        if self.quotes(value.into()) {
            return quote(writer, &value);
        }
        CompactFormatter.write_u64(writer, value)
    }

    fn write_i128<W: ?Sized + Write>(&mut self, writer: &mut W, value: i128) -> io::Result<()> {
        if self.quotes(value.unsigned_abs()) {
            return quote(writer, &value);
        }
        self.differs_from_value |= i64::try_from(value).is_err();
        write!(writer, "{value}")
    }

    fn write_u128<W: ?Sized + Write>(&mut self, writer: &mut W, value: u128) -> io::Result<()> {
        if self.quotes(value) {
            return quote(writer, &value);
        }
        self.differs_from_value |= u64::try_from(value).is_err();
        write!(writer, "{value}")
    }

    fn write_raw_fragment<W: ?Sized + Write>(&mut self, writer: &mut W, fragment: &str) -> io::Result<()> {
        self.differs_from_value = true;
        writer.write_all(fragment.as_bytes())
    }
}

/// Whether every client reads this text of `value` as it reads the one that the server writes. The C# client keeps
/// repeated keys, and Godot misreads extreme exponents and drops digits.
pub(crate) fn reads_alike(text: &[u8], value: &Value) -> bool {
    let mut at = 0;
    let mut keys = 0;
    let mut digits = 0;
    while let Some(byte) = text.get(at) {
        at += 1;
        match byte {
            b'"' => at = closing_quote(text, at).map_or(text.len(), |end| end + 1),
            b':' => keys += 1,
            b'e' | b'E' if digits > 0 => return false,
            b'0'..=b'9' if digits == GODOT_DIGITS_MAX => return false,
            b'0'..=b'9' => digits += 1,
            b'.' => {}
            _ => digits = 0,
        }
    }
    keys == key_count(value)
}

fn key_count(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(key_count).sum(),
        Value::Object(members) => members.len() + members.values().map(key_count).sum::<usize>(),
        _ => 0,
    }
}

/// Whether two compact JSON texts have the same keys under the same parents, in any order and with any values.
pub(crate) fn have_same_keys(one: &[u8], other: &[u8]) -> bool {
    one == other || key_checksum(one) == key_checksum(other)
}

/// Sums the hashes of the paths of all keys.
fn key_checksum(text: &[u8]) -> u64 {
    let mut at = 0;
    let mut parents = Vec::new();
    let mut path = 0;
    let mut sum = 0_u64;
    while let Some(token) = next_token(text, &mut at) {
        match token {
            Token::Open => parents.push(path),
            Token::Close => path = parents.pop().unwrap_or(0),
            Token::Key(key) => {
                let mut hasher = DefaultHasher::new();
                hasher.write_u64(parents.last().copied().unwrap_or(0));
                hasher.write(&text[key]);
                path = hasher.finish();
                sum = sum.wrapping_add(path);
            }
        }
    }
    sum
}

/// The parts of JSON text that form objects.
enum Token {
    Open,
    /// Without its quotes.
    Key(Range<usize>),
    Close,
}

#[inline]
fn next_token(text: &[u8], at: &mut usize) -> Option<Token> {
    loop {
        let byte = *text.get(*at)?;
        *at += 1;
        match byte {
            b'{' => return Some(Token::Open),
            b'}' => return Some(Token::Close),
            b'"' => {
                let content = *at..closing_quote(text, *at)?;
                *at = content.end + 1;
                if text.get(*at) == Some(&b':') {
                    return Some(Token::Key(content));
                }
            }
            _ => {}
        }
    }
}

fn closing_quote(text: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += text.get(at..)?.iter().position(|byte| matches!(byte, b'"' | b'\\'))?;
        if text[at] == b'"' {
            return Some(at);
        }
        at += 2;
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection, prelude::*};
    use serde_json::{Value, json};

    use super::*;

    /// Compact JSON with unordered keys, and with strings that look like JSON.
    fn texts() -> impl Strategy<Value = String> {
        let leaf = prop_oneof![Just("1.5".to_owned()), r#"[{}":,\\é]{0,4}"#.prop_map(|text| json!(text).to_string())];
        leaf.prop_recursive(4, 64, 5, |inner| {
            let members = collection::btree_map("[ab !{}:é]{0,2}", inner.clone(), 0..5)
                .prop_map(|map| map.iter().map(|(key, value)| format!("\"{key}\":{value}")).collect::<Vec<_>>());
            prop_oneof![
                collection::vec(inner, 0..4).prop_map(|items| format!("[{}]", items.join(","))),
                members.prop_shuffle().prop_map(|members| format!("{{{}}}", members.join(","))),
            ]
        })
    }

    proptest! {
        #[test]
        fn order_of_keys_does_not_matter_for_their_comparison(text in texts()) {
            let sorted = serde_json::from_str::<Value>(&text)?.to_string();
            prop_assert!(have_same_keys(sorted.as_bytes(), text.as_bytes()));
        }

        #[test]
        fn short_text_restores_an_f32_directly_and_through_a_value(
            number in prop_oneof![any::<f32>(), Just(ROUNDED_TWICE), Just(-ROUNDED_TWICE)],
        ) {
            let mut text = Vec::new();
            write_short_json(&number, &mut text)?;
            let through_value: f32 = serde_json::from_value(serde_json::from_slice(&text)?)?;
            prop_assert_eq!([serde_json::from_slice(&text)?, through_value].map(f32::to_bits), [number.to_bits(); 2]);
        }
    }

    #[test]
    fn f32_keys_and_values_are_written_as_in_a_value() {
        struct Weights;
        impl Serialize for Weights {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_map([(0.1_f32, 0.1_f32), (0.2, 0.2)])
            }
        }
        let mut text = Vec::new();
        write_json(&Weights, &mut text).unwrap();
        assert_eq!(String::from_utf8(text).unwrap(), json!(Weights).to_string());
    }

    #[test]
    fn message_has_the_usual_text_but_large_integers_as_strings() {
        let keys = std::collections::BTreeMap::from([(u64::MAX, 1)]);
        let usual = (0.1_f32, ROUNDED_TWICE, SAFE_INTEGER_MAX, -i128::from(SAFE_INTEGER_MAX), keys);
        assert_eq!(message_json(&usual, true).unwrap(), serde_json::to_string(&usual).unwrap());
        let large = (SAFE_INTEGER_MAX + 1, i64::MIN, i128::MIN, u128::MAX);
        let strings = [large.0.to_string(), large.1.to_string(), large.2.to_string(), large.3.to_string()];
        assert_eq!(message_json(&large, true).unwrap(), json!(strings).to_string());
        assert_eq!(message_json(&large, false).unwrap(), serde_json::to_string(&large).unwrap());
    }

    #[test]
    fn keys_are_compared_with_their_parents() {
        let text = br#"{"a":[{"x":1},{"y":1}],"b":{}}"#;
        assert!(have_same_keys(text, br#"{"b":{},"a":[{"y":"z"},{"x":2}]}"#));
        assert!(!have_same_keys(text, br#"{"a":[{"x":1},{}],"b":{"y":1}}"#));
    }
}
