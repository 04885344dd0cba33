//! What one message may cost a server.
//!
//! Parsed JSON can take a hundred times the memory of its text, and a value that is nested too deep cannot be read back
//! once it is stored inside others. So the text is checked before it is parsed.

use serde::Serialize;
use serde_json::Value;

use super::{
    json_bytes,
    readable::{Shape, is_reserved},
};

/// How deep the lists and objects of a message may be nested. JSON readers stop at 128 levels, and snapshots and
/// messages to other players nest some levels deeper what a player has sent.
const DEPTH_MAX: usize = 64;
/// The most values in a message: every member of a list or an object is one.
const VALUES_MAX: usize = 20_000;

/// Checks a text from a player before it is parsed.
///
/// # Errors
/// What is wrong with it, for the player.
pub(crate) fn check_message(text: &[u8]) -> Result<Shape, String> {
    let shape = Shape::of(text);
    let Shape { depth, values } = shape;
    if depth > DEPTH_MAX {
        return Err(format!("the message is nested {depth} levels deep, at most {DEPTH_MAX} are allowed"));
    }
    if values > VALUES_MAX {
        return Err(format!("the message has {values} values, at most {VALUES_MAX} are allowed: send less at a time"));
    }
    if is_reserved(text) {
        return Err(
            "the message has the words `$serde_json::private::`, which this server cannot keep: leave them out"
                .to_owned(),
        );
    }
    Ok(shape)
}

/// Checks a part of a message that the server keeps for long.
///
/// # Errors
/// What is too large, and how large it may be.
pub(crate) fn check_kept(what: &str, value: &impl Serialize, bytes_max: usize) -> Result<(), String> {
    let bytes = json_bytes(value);
    let bytes = bytes.map_err(|error| format!("{what} cannot be written as JSON ({error}): send plain values"))?;
    if bytes > bytes_max {
        return Err(format!("{what} has {bytes} bytes, at most {bytes_max} are allowed: send less"));
    }
    Ok(())
}

/// How many values a value holds, itself included.
pub(crate) fn values(value: &Value) -> usize {
    1 + match value {
        Value::Array(members) => members.iter().map(values).sum(),
        Value::Object(members) => members.values().map(values).sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn what_a_json_reader_takes_for_its_own_is_refused_however_it_is_written() {
        let refused = [
            r#"{"$serde_json::private::RawValue":"[[]]"}"#,
            r#"{"a":1,"$serde_json::private::RawValue":"["}"#,
            r#"["$serde_json::private::Number"]"#,
            r#"["$$serde_json::private::Number"]"#,
            r#"{"\u0024serde_json:\u003A\u0070rivate::RawValue":"[[]]"}"#,
            r#"["\\","\u0024serde_json::private::"]"#,
        ];
        for text in refused {
            assert!(serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok(), "{text} is JSON");
            assert!(check_message(text.as_bytes()).is_err(), "{text}");
        }
        for text in [r#"["$5 for serde_json"]"#, r#"["\u0024","\\u0024serde_json:","\u00"#, "\\", ""] {
            assert!(check_message(text.as_bytes()).is_ok(), "{text}");
        }
    }

    #[test]
    fn what_is_too_large_is_named_with_the_limit() {
        let told = check_kept("playerData", &json!("x".repeat(99)), 100).expect_err("101 bytes");
        assert!(told.contains("playerData") && told.contains("101") && told.contains("100"), "{told}");
        assert_eq!(check_kept("playerData", &json!("x".repeat(98)), 100), Ok(()));
    }

    proptest! {
        #[test]
        fn no_value_is_overlooked(text in r#"[\[\]{}0-9",a\\:]*"#) {
            if let Ok(value) = serde_json::from_str::<Value>(&text) {
                prop_assert!(Shape::of(text.as_bytes()).values >= values(&value));
            }
        }
    }
}
