//! Escapes control characters, so that player input cannot move the cursor, forge log lines, or hide or reorder text.
//!
//! The escapes use JSON's `\uXXXX` syntax, so escaped JSON still parses to the same value.

use icu_properties::{CodePointMapData, props::GeneralCategory};

/// Escapes all control characters, including line feeds.
pub(crate) fn line(text: &str) -> String {
    escape(text, is_control)
}

/// Escapes all characters outside ASCII.
pub(crate) fn ascii(text: &str) -> String {
    escape(text, |character| !character.is_ascii())
}

fn escape(text: &str, needs_escape: fn(char) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if needs_escape(character) {
            escaped.extend(character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Escapes all control characters except line feeds.
pub(crate) fn lines(text: &str) -> String {
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

fn is_control(character: char) -> bool {
    use GeneralCategory::{Format, LineSeparator, ParagraphSeparator};
    let category = || CodePointMapData::<GeneralCategory>::new().get(character);
    character.is_control() || !character.is_ascii() && matches!(category(), Format | LineSeparator | ParagraphSeparator)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const CONTROLS: &str = "\0\n\r\x1b\x7f\u{85}\u{9b}\u{61c}\u{200b}\u{2028}\u{202e}\u{2066}\u{e0041}";

    #[test]
    fn only_control_characters_are_escaped() {
        assert!(line(CONTROLS).bytes().all(|byte| byte.is_ascii_graphic()));
        assert_eq!(line("Zoë  名前 שלום 🎲\x1b"), "Zoë  名前 שלום 🎲\\u001b");
    }

    #[test]
    fn escaped_json_parses_to_the_same_value() {
        let value = json!({ "name": CONTROLS });
        let text = lines(&format!("{value:#}"));
        assert!(text.is_ascii());
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }
}
