//! Writes and compares JSON text without building a `Value`, which can take twenty times the memory of its text.

use std::{
    hash::{DefaultHasher, Hasher},
    io::{self, Write},
    ops::Range,
};

use serde::Serialize;
use serde_json::ser::{CompactFormatter, Formatter};

/// The only `f32`, with its negative, whose shortest text gives another number if it is read through an `f64`.
const ROUNDED_TWICE: f32 = 7.038_531e-26;

/// What [`write_json`] has seen.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct Written {
    /// NaN and infinity are written as null too.
    pub(crate) has_null: bool,
    /// Whether the text has raw JSON or an integer above 64 bits, which a `Value` would change or refuse.
    pub(crate) differs_from_value: bool,
    is_in_key: bool,
    shortens_f32: bool,
}

/// Appends the same JSON as `serde_json::to_value` would produce, apart from the order of keys.
pub(crate) fn write_json(value: &impl Serialize, bytes: &mut Vec<u8>) -> serde_json::Result<Written> {
    write(value, bytes, Written::default())
}

/// Like [`write_json`], but writes an `f32` with the fewest digits that restore it. Read as an `f64`, that text is a
/// slightly different number.
pub(crate) fn write_short_json(value: &impl Serialize, bytes: &mut Vec<u8>) -> serde_json::Result<Written> {
    write(value, bytes, Written { shortens_f32: true, ..Written::default() })
}

fn write(value: &impl Serialize, bytes: &mut Vec<u8>, mut written: Written) -> serde_json::Result<Written> {
    value.serialize(&mut serde_json::Serializer::with_formatter(bytes, &mut written))?;
    Ok(written)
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

    /// Writes an `f32` as an `f64`. The reader parses `f64`, so the shorter `f32` text would yield a different value.
    /// A key is a string, and has the shorter text in a `Value` too. So has a copy, which is read into the game's `f32`.
    fn write_f32<W: ?Sized + Write>(&mut self, writer: &mut W, value: f32) -> io::Result<()> {
        if self.is_in_key || (self.shortens_f32 && value.abs().to_bits() != ROUNDED_TWICE.to_bits()) {
            CompactFormatter.write_f32(writer, value)
        } else {
            self.write_f64(writer, value.into())
        }
    }

    fn write_i128<W: ?Sized + Write>(&mut self, writer: &mut W, value: i128) -> io::Result<()> {
        self.differs_from_value |= i64::try_from(value).is_err();
        write!(writer, "{value}")
    }

    fn write_u128<W: ?Sized + Write>(&mut self, writer: &mut W, value: u128) -> io::Result<()> {
        self.differs_from_value |= u64::try_from(value).is_err();
        write!(writer, "{value}")
    }

    fn write_raw_fragment<W: ?Sized + Write>(&mut self, writer: &mut W, fragment: &str) -> io::Result<()> {
        self.differs_from_value = true;
        writer.write_all(fragment.as_bytes())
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
    fn keys_are_compared_with_their_parents() {
        let text = br#"{"a":[{"x":1},{"y":1}],"b":{}}"#;
        assert!(have_same_keys(text, br#"{"b":{},"a":[{"y":"z"},{"x":2}]}"#));
        assert!(!have_same_keys(text, br#"{"a":[{"x":1},{}],"b":{"y":1}}"#));
    }
}
