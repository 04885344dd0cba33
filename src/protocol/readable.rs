//! Checks that JSON can be parsed again after it is stored. `serde_json` can write values that it cannot read.

use crate::util::json_nesting::depth_of;

/// Maximum nesting depth that `serde_json` can parse.
const READABLE_DEPTH_MAX: usize = 127;
/// Keys that make `serde_json` parse an object as a raw value or a number. This happens if any crate in the program
/// enables `raw_value` or `arbitrary_precision`, as axum does. The parsed value then differs from the written one: it
/// may exceed any depth limit, or fail to parse.
const RESERVED_KEYS: [&str; 2] = ["\"$serde_json::private::RawValue\":", "\"$serde_json::private::Number\":"];
/// The common prefix of the reserved keys, after the `$`.
const RESERVED: &[u8] = b"serde_json::private::";

/// The nesting depth and value count of JSON text, measured without parsing it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Shape {
    pub(crate) depth: usize,
    pub(crate) values: usize,
}

impl Shape {
    /// Measures `text`. For invalid JSON, the result covers at least the part that a parser would read.
    pub(crate) fn of(text: &[u8]) -> Self {
        let mut depth = 0_usize;
        let mut shape = Self { depth: 0, values: 1 };
        let mut bytes = text.iter();
        while let Some(byte) = bytes.next() {
            match byte {
                b'[' | b'{' => {
                    depth += 1;
                    shape.depth = shape.depth.max(depth);
                    shape.values += 1;
                }
                b',' => shape.values += 1,
                b']' | b'}' => depth = depth.saturating_sub(1),
                b'"' => {
                    while let Some(byte) = bytes.next() {
                        match byte {
                            b'\\' => drop(bytes.next()),
                            b'"' => break,
                            _ => {}
                        }
                    }
                }
                _ => {}
            }
        }
        shape
    }
}

/// Checks that JSON text can be parsed again after it is stored.
///
/// # Errors
/// Returns an error message if the text is nested too deeply or has a reserved key.
pub(crate) fn check_readable(text: &[u8]) -> Result<(), String> {
    let depth = depth_of(text);
    if depth > READABLE_DEPTH_MAX {
        return Err(format!("it is nested {depth} levels deep, at most {READABLE_DEPTH_MAX} can be read again"));
    }
    // A substring search is enough: in `serde_json` output, only a key is followed by a colon.
    let has_key = |key: &str| text.windows(key.len()).any(|part| part == key.as_bytes());
    if is_reserved_in(text) && RESERVED_KEYS.into_iter().any(has_key) {
        return Err("it has a key that begins with `$serde_json::private::`, so it cannot be read again".to_owned());
    }
    Ok(())
}

/// Whether untrusted text contains the prefix of [`RESERVED_KEYS`]. Also matches string values, because games may use
/// player input as keys.
pub(crate) fn is_reserved(text: &[u8]) -> bool {
    if text.contains(&b'\\') { is_reserved_in(&unescaped(text)) } else { is_reserved_in(text) }
}

fn is_reserved_in(text: &[u8]) -> bool {
    // `contains` is much faster than `split`.
    text.contains(&b'$') && text.split(|byte| *byte == b'$').skip(1).any(|rest| rest.starts_with(RESERVED))
}

/// Decodes `\u00XX` escapes, and removes the backslash from other escapes.
fn unescaped(text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((byte, after)) = rest.split_first() {
        let letter = rest.strip_prefix(b"\\u00").and_then(|escape| std::str::from_utf8(escape.get(..2)?).ok());
        let letter = letter.and_then(|code| u8::from_str_radix(code, 16).ok());
        if let Some(letter) = letter {
            plain.push(letter);
            rest = &rest[6..];
        } else if *byte == b'\\' && !after.is_empty() {
            plain.push(after[0]);
            rest = &after[1..];
        } else {
            plain.push(*byte);
            rest = after;
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn depth_and_value_count_ignore_the_contents_of_strings() {
        let shape = |text: &str| Shape::of(text.as_bytes());
        assert_eq!(shape("7"), Shape { depth: 0, values: 1 });
        assert_eq!(shape(r#"[1,{"a":[2,3]}]"#), Shape { depth: 3, values: 6 });
        assert_eq!(shape(r#"["[[,,\"[[{","\\"]"#), Shape { depth: 1, values: 3 });
        assert_eq!(shape(&"[".repeat(1000)).depth, 1000);
        assert_eq!(shape("\"\\"), Shape { depth: 0, values: 1 });
    }

    #[test]
    fn reserved_names_are_rejected_only_as_keys() {
        let name = "$serde_json::private::RawValue";
        for (value, is_readable) in
            [(json!({ name: 1 }), false), (json!({ "$": { name: 1 } }), false), (json!({ "name": name }), true)]
        {
            let text = value.to_string();
            assert_eq!(check_readable(text.as_bytes()).is_ok(), is_readable, "{text}");
        }
    }

    #[test]
    fn depth_limit_matches_serde_json() {
        let nested = |levels: usize| format!("{}{}", "[".repeat(levels), "]".repeat(levels));
        for (levels, is_readable) in [(READABLE_DEPTH_MAX, true), (READABLE_DEPTH_MAX + 1, false)] {
            assert_eq!(check_readable(nested(levels).as_bytes()).is_ok(), is_readable);
            assert_eq!(serde_json::from_str::<Value>(&nested(levels)).is_ok(), is_readable);
        }
    }
}
