//! Parses the loosely typed JSON that game engines and scripting languages produce.
//!
//! Input is repaired only if strict parsing fails, so well-formed input costs nothing extra and is never changed.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use serde_path_to_error::{Error, Segment};

use crate::{
    model::safe_integer,
    util::key_order::{InOrder, KeyOrder},
};

/// Maximum number of repairs to one input. Bounds the work, because the input is parsed again after each repair.
const REPAIRS_MAX: usize = 16;
/// Size limit of an error message. Serde's messages quote the offending value, which may be huge.
const PROBLEM_BYTES_MAX: usize = 2048;
/// The length of `\uXXXX`.
const ESCAPE_BYTES: usize = 6;

/// Parses a JSON text. Ignores a byte order mark and trailing zero bytes, and reads unpaired surrogates as U+FFFD.
pub(crate) fn parse(text: &[u8]) -> serde_json::Result<Value> {
    serde_json::from_slice(text).or_else(|_| serde_json::from_slice(&without_lone_surrogates(trim(text))))
}

/// The order of the keys in a text that [`parse`] reads.
pub(crate) fn key_order(text: &[u8]) -> KeyOrder {
    KeyOrder::of(&without_lone_surrogates(trim(text)))
}

/// The text without a byte order mark and trailing zero bytes.
pub(super) fn trim(text: &[u8]) -> &[u8] {
    let mut text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    while let Some(rest) = text.trim_ascii_end().strip_suffix(b"\0") {
        text = rest;
    }
    text
}

fn without_lone_surrogates(text: &[u8]) -> Vec<u8> {
    let code_unit = |at: usize| {
        let digits = text.get(at..at + ESCAPE_BYTES)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    };
    let mut repaired = text.to_vec();
    let mut at = 0;
    while let Some(offset) = text.get(at..).and_then(|rest| rest.iter().position(|byte| *byte == b'\\')) {
        at += offset;
        at += match (code_unit(at), code_unit(at + ESCAPE_BYTES)) {
            (Some(0xD800..=0xDBFF), Some(0xDC00..=0xDFFF)) => 2 * ESCAPE_BYTES,
            (Some(0xD800..=0xDFFF), _) => {
                repaired[at..at + ESCAPE_BYTES].copy_from_slice(b"\\ufffd");
                ESCAPE_BYTES
            }
            _ => 2,
        };
    }
    repaired
}

/// Deserializes `value` as `T`, repairing it in place where `T` requires: `3.0` becomes an integer, also as a map's
/// key, `[]` and `{}` are interchangeable, and a field that is `null`, `[]` or `{}` counts as omitted. A large
/// integer may be a string.
///
/// # Errors
/// Returns an error message that includes the path of the invalid field.
pub(crate) fn read<T: DeserializeOwned>(value: &mut Value) -> Result<T, String> {
    T::deserialize(&*value)
        .or_else(|_| read_with(value, 0, |value| InOrder::from(value).read(serde_path_to_error::deserialize)))
}

/// Like [`read`], with the keys in this order.
pub(crate) fn read_in_order<T: DeserializeOwned>(value: &Value, order: &KeyOrder) -> Result<T, String> {
    order.read(value).or_else(|_| {
        read_with(&mut value.clone(), 0, |value| order.apply(value).read(serde_path_to_error::deserialize))
    })
}

/// Like [`read`], but with a custom deserializer. If `deserialize` wraps `value` in outer JSON values, `depth` is their
/// number; these levels are removed from error paths.
pub(crate) fn read_with<T>(
    value: &mut Value,
    depth: usize,
    deserialize: impl Fn(&Value) -> Result<T, Error<serde_json::Error>>,
) -> Result<T, String> {
    let mut last_field = None;
    let mut problem = String::new();
    for _ in 0..=REPAIRS_MAX {
        let error = match deserialize(value) {
            Ok(read) => return Ok(read),
            Err(error) => error,
        };
        let path: Vec<&Segment> = error.path().iter().skip(depth).collect();
        let field = field_name(&path);
        let is_repeated = last_field.as_ref() == Some(&field);
        let is_empty = locate(value, &path).is_some_and(|found| is_empty(found));
        // If swapping `[]` and `{}` did not help, keep the first error: it describes the original input.
        if !(is_repeated && is_empty) {
            problem = if field.is_empty() { error.inner().to_string() } else { format!("{field}: {}", error.inner()) };
        }
        let is_repaired = if is_empty {
            repair_empty(value, &path, is_repeated)
        } else {
            repair_keys(value, &path) || floats_to_integers(value)
        };
        if !is_repaired {
            break;
        }
        last_field = Some(field);
    }
    if problem.len() > PROBLEM_BYTES_MAX {
        problem.replace_range(problem.floor_char_boundary(PROBLEM_BYTES_MAX).., "…");
    }
    Err(problem)
}

/// Whether a value is `null`, `[]` or `{}`.
pub(crate) fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Map::is_empty)
}

fn field_name(path: &[&Segment]) -> String {
    path.iter().map(ToString::to_string).collect::<Vec<_>>().join(".").replace(".[", "[")
}

fn locate<'v>(value: &'v mut Value, path: &[&Segment]) -> Option<&'v mut Value> {
    path.iter().try_fold(value, |value, segment| match segment {
        Segment::Seq { index } => value.get_mut(index),
        Segment::Map { key } | Segment::Enum { variant: key } => value.get_mut(key),
        Segment::Unknown => None,
    })
}

/// Repairs the empty value at `path` by swapping `[]` and `{}`. Removes the field instead if it is `null`, or if
/// `was_swapped` is set. Applies the same repair to later array elements. Returns whether anything changed.
fn repair_empty(value: &mut Value, path: &[&Segment], was_swapped: bool) -> bool {
    match (path, value) {
        ([], value) if !was_swapped && is_empty(value) && !value.is_null() => {
            *value = if value.is_array() { Map::new().into() } else { Value::Array(Vec::new()) };
            true
        }
        ([Segment::Seq { index }, rest @ ..], Value::Array(members)) => {
            let Some(refused) = members.get_mut(*index).and_then(|member| locate(member, rest)).cloned() else {
                return false;
            };
            members[*index..].iter_mut().fold(false, |changed, member| {
                let is_alike = locate(member, rest).is_some_and(|found| *found == refused);
                (is_alike && repair_empty(member, rest, was_swapped)) | changed
            })
        }
        ([Segment::Map { key }], Value::Object(fields)) if was_swapped || fields.get(key) == Some(&Value::Null) => {
            fields.remove(key).is_some()
        }
        ([Segment::Map { key } | Segment::Enum { variant: key }, rest @ ..], Value::Object(fields)) => {
            fields.get_mut(key).is_some_and(|field| repair_empty(field, rest, was_swapped))
        }
        _ => false,
    }
}

/// Rewrites keys such as `"3.0"` as `"3"` if `path` ends at a key that is not a text. Does so in all maps of that type:
/// an index or an integer key in `path` stands for its siblings too. Returns whether anything changed.
fn repair_keys(value: &mut Value, path: &[&Segment]) -> bool {
    let repair = |changed: bool, member: &mut Value| repair_keys(member, &path[1..]) | changed;
    match (path, value) {
        ([Segment::Unknown], Value::Object(fields)) => {
            let mut is_changed = false;
            for (key, field) in std::mem::take(fields) {
                let integer = key.parse().ok().map(Value::Number).filter(Value::is_f64).as_ref().and_then(safe_integer);
                is_changed |= integer.is_some();
                fields.insert(integer.map_or(key, |integer| integer.to_string()), field);
            }
            is_changed
        }
        ([Segment::Seq { .. }, ..], Value::Array(members)) => members.iter_mut().fold(false, repair),
        ([Segment::Map { key }, ..], Value::Object(fields)) if key.parse::<i64>().is_ok() => {
            fields.values_mut().fold(false, repair)
        }
        ([Segment::Map { key } | Segment::Enum { variant: key }, rest @ ..], Value::Object(fields)) => {
            fields.get_mut(key).is_some_and(|field| repair_keys(field, rest))
        }
        _ => false,
    }
}

/// Rewrites all whole floats as integers. Returns whether there were any.
fn floats_to_integers(value: &mut Value) -> bool {
    let rewrite = |changed: bool, member: &mut Value| floats_to_integers(member) | changed;
    match value {
        Value::Array(members) => members.iter_mut().fold(false, rewrite),
        Value::Object(fields) => fields.values_mut().fold(false, rewrite),
        _ => {
            let Some(integer) = safe_integer(value).filter(|_| value.is_f64()) else { return false };
            *value = integer.into();
            true
        }
    }
}
