//! Follows the nesting of JSON text, several times faster than a parser can skip it. Validates nothing.
//!
//! A room's fields are wrapped twice, and a parser would read them once more for each wrapper.

use std::{borrow::Cow, ops::ControlFlow};

/// The lowest bit of each byte of a word.
const ONES: u64 = u64::MAX / 0xff;

/// Returns how deeply lists and objects are nested.
pub(crate) fn depth_of(text: &[u8]) -> usize {
    let mut deepest = 0;
    let _ = visit_brackets(text, |_, depth| {
        deepest = deepest.max(depth);
        ControlFlow::<()>::Continue(())
    });
    deepest
}

/// Finds the first list or object that directly follows `prefix` in the outermost one. Returns it, and `text` with null
/// in its place. If there is none, `text` is unchanged, and a parser has to find the value.
pub(crate) fn cut_after<'a>(text: &'a str, prefix: &str) -> (Option<&'a str>, Cow<'a, str>) {
    let mut start = None;
    let mut previous = 0;
    let found = visit_brackets(text.as_bytes(), |at, depth| {
        match (std::mem::replace(&mut previous, depth), depth, start) {
            (1, 2, _) if text[..at].ends_with(prefix) => start = Some(at),
            (2, 1, Some(start)) => return ControlFlow::Break((start, at + 1)),
            _ => {}
        }
        ControlFlow::Continue(())
    });
    let ControlFlow::Break((start, end)) = found else { return (None, text.into()) };
    (Some(&text[start..end]), [&text[..start], "null", &text[end..]].concat().into())
}

/// Calls `visit` with the position of each bracket or brace outside strings, and with the depth after it.
fn visit_brackets<T>(text: &[u8], mut visit: impl FnMut(usize, usize) -> ControlFlow<T>) -> ControlFlow<T> {
    let (words, rest) = text.as_chunks::<8>();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    let mut depth = 0_usize;
    let mut in_string = 0;
    let mut is_escaped = false;
    for (index, word) in words.iter().chain([&last]).enumerate() {
        let word = without_escaped(*word, &mut is_escaped);
        // The product has in each byte the number of quotes so far, which is odd inside a string.
        let strings = (bytes_equal(word, b'"') + in_string).wrapping_mul(ONES) & ONES;
        in_string = strings >> 56;
        // This bit turns brackets into braces.
        let word = word | (ONES * 0x20);
        let opening = bytes_equal(word, b'{');
        let mut brackets = (opening | bytes_equal(word, b'}')) & !strings;
        while brackets != 0 {
            let bit = brackets.trailing_zeros();
            depth = if (opening >> bit) & 1 == 1 { depth + 1 } else { depth.saturating_sub(1) };
            visit(index * 8 + bit as usize / 8, depth)?;
            brackets &= brackets - 1;
        }
    }
    ControlFlow::Continue(())
}

/// Clears each byte that a backslash escapes. `is_escaped` carries over to the next word.
#[inline]
fn without_escaped(mut bytes: [u8; 8], is_escaped: &mut bool) -> u64 {
    let word = u64::from_le_bytes(bytes);
    if !*is_escaped && bytes_equal(word, b'\\') == 0 {
        return word;
    }
    for byte in &mut bytes {
        if *is_escaped {
            *byte = 0;
        }
        *is_escaped = *byte == b'\\';
    }
    u64::from_le_bytes(bytes)
}

/// Returns 1 in each byte of `word` that equals `byte`, and 0 in the others.
#[inline]
fn bytes_equal(word: u64, byte: u8) -> u64 {
    let difference = word ^ (ONES * u64::from(byte));
    let low_bits = ONES * 0x7f;
    (!(((difference & low_bits) + low_bits) | difference) >> 7) & ONES
}

#[cfg(test)]
mod tests {
    use proptest::{collection, prelude::*};
    use serde_json::{Value, json};

    use super::*;

    const STATE: &str = r#","state":"#;
    /// Strings that look like JSON. The last four characters have bytes that differ from its syntax in the highest bit.
    const STRINGS: &str = r#"state|,"state|[\[\]{}":,\\a\n¢\u{6c0}\u{700}\u{740}]{0,12}"#;

    fn values() -> impl Strategy<Value = Value> {
        prop_oneof![Just(json!(1.5)), STRINGS.prop_map(Value::from)].prop_recursive(5, 64, 4, |inner| {
            prop_oneof![
                collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                collection::vec((STRINGS, inner), 0..4).prop_map(Value::from_iter),
            ]
        })
    }

    fn depth(value: &Value) -> usize {
        match value {
            Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
            Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
            _ => 0,
        }
    }

    proptest! {
        #[test]
        fn depth_equals_that_of_the_parsed_value(value in values()) {
            prop_assert_eq!(depth_of(value.to_string().as_bytes()), depth(&value));
        }

        #[test]
        fn only_the_outermost_member_is_cut(other in values(), state in values()) {
            let with = |state: &Value| json!({ ",\"state": other, "state": state, "z": other }).to_string();
            let text = with(&state);
            let cut = state.to_string();
            let (cut, rest) = if depth(&state) > 0 { (Some(&*cut), with(&Value::Null)) } else { (None, text.clone()) };
            prop_assert_eq!(cut_after(&text, STATE), (cut, rest.into()));
        }

        #[test]
        fn invalid_text_loses_no_bytes(text in r#"[\[\]{}"\\é]{0,40}"#) {
            if let (Some(cut), rest) = cut_after(&text, "") {
                prop_assert_eq!(rest.replace("null", cut), text.as_str());
            }
        }
    }
}
