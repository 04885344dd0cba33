//! Size and nesting limits for players' messages.
//!
//! Parsed JSON can take a hundred times the memory of its text, and a value that is nested too deep cannot be read back
//! once it is stored inside others. So the text is checked before it is parsed.

use serde::Serialize;
use serde_json::Value;

use super::{
    json_bytes,
    readable::{Shape, is_reserved},
};

/// Maximum nesting depth of a message. JSON parsers stop at 128 levels, and snapshots and outgoing messages wrap a
/// player's data in a few more levels.
const DEPTH_MAX: usize = 64;
/// Maximum number of values in a message, counting every member of a list or an object.
const VALUES_MAX: usize = 20_000;

/// Checks a player's message before it is parsed.
///
/// # Errors
/// Returns an error message for the player.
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

/// Checks the size of a message field that the server stores long-term.
///
/// # Errors
/// Returns an error message that names the field and the limit.
pub(crate) fn check_stored_size(what: &str, value: &impl Serialize, bytes_max: usize) -> Result<(), String> {
    let bytes = json_bytes(value);
    let bytes = bytes.map_err(|error| format!("{what} cannot be written as JSON ({error}): send plain values"))?;
    if bytes > bytes_max {
        return Err(format!("{what} has {bytes} bytes, at most {bytes_max} are allowed: send less"));
    }
    Ok(())
}

/// Counts the JSON values in `value`, including itself.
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
    fn rejects_serde_json_private_keys_even_if_escaped() {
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
    fn oversized_field_is_reported_with_its_name_and_the_limit() {
        let told = check_stored_size("playerData", &json!("x".repeat(99)), 100).expect_err("101 bytes");
        assert!(told.contains("playerData") && told.contains("101") && told.contains("100"), "{told}");
        assert_eq!(check_stored_size("playerData", &json!("x".repeat(98)), 100), Ok(()));
    }

    proptest! {
        #[test]
        fn check_before_parsing_never_undercounts_json_values(text in r#"[\[\]{}0-9",a\\:]*"#) {
            if let Ok(value) = serde_json::from_str::<Value>(&text) {
                prop_assert!(Shape::of(text.as_bytes()).values >= values(&value));
            }
        }
    }
}
