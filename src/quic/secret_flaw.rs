//! Recognises lines of a secret that hold something besides the secret.
//!
//! Such a line is never cleaned up: running clusters derive their keys from it as it is.

/// A line that was probably not meant as it is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} of the cluster secret {problem}")]
pub(crate) struct SecretFlaw {
    line: usize,
    problem: &'static str,
}

/// The lines that are not empty, trimmed, each with its flaw.
pub(super) fn checked_lines(text: &str) -> impl Iterator<Item = (&str, Option<SecretFlaw>)> {
    let is_one_word = text.split_whitespace().count() == 1;
    let lines = text.lines().map(str::trim).zip(1..).filter(|(text, _)| !text.is_empty());
    lines.map(move |(text, line)| (text, problem(text, is_one_word).map(|problem| SecretFlaw { line, problem })))
}

fn problem(line: &str, is_only_word: bool) -> Option<&'static str> {
    const QUOTES: [char; 8] = ['"', '\'', '`', '“', '”', '„', '‘', '’'];
    let visible = line.trim_start_matches('\u{feff}');
    // Generated passwords may begin with `#`, and base64 with two slashes.
    if !is_only_word && ["#", ";", "// "].iter().any(|mark| visible.starts_with(mark)) {
        Some("is a comment, which counts as a secret and can be guessed")
    } else if visible != line {
        Some("begins with a byte order mark, which counts as part of the secret")
    } else if line.contains(is_invisible) {
        Some("has an invisible character, which counts as part of the secret")
    } else if is_assignment(line) {
        Some("begins with a variable name, which counts as part of the secret")
    } else if line.starts_with(QUOTES) && line.ends_with(QUOTES) {
        Some("is in quotes, which count as part of the secret")
    } else if line.contains(" # ") {
        Some("ends with a comment, which counts as part of the secret")
    } else {
        None
    }
}

fn is_invisible(c: char) -> bool {
    (c.is_control() && c != '\t') || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

fn is_assignment(line: &str) -> bool {
    let line = line.strip_prefix("export ").unwrap_or(line);
    let Some((name, value)) = line.split_once(['=', ':']) else { return false };
    let name = name.trim_end();
    let is_variable = name.len() >= 3 && name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
    let is_key = name.to_lowercase().contains("secret") && !name.contains(' ');
    let is_base64_padding = value.chars().all(|c| c == '=');
    (is_variable || is_key) && !is_base64_padding
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flaw(text: &str) -> Option<SecretFlaw> {
        checked_lines(text).find_map(|(_, flaw)| flaw)
    }

    #[test]
    fn what_surrounds_a_secret_is_named_with_its_line() {
        let cases = [
            ("# production\nk3y", 1, "is a comment"),
            ("k3y\r\n\r\n#production", 3, "is a comment"),
            ("k3y # production", 1, "ends with a comment"),
            ("\u{feff}k3y", 1, "byte order mark"),
            ("k3y\u{200b}", 1, "invisible"),
            ("k3y\0", 1, "invisible"),
            ("'k3y'", 1, "quotes"),
            ("export ROOMRAFT_SECRET=k3y", 1, "variable name"),
            ("secret: k3y", 1, "variable name"),
        ];
        for (text, line, cause) in cases {
            assert!(flaw(text).is_some_and(|flaw| flaw.line == line && flaw.problem.contains(cause)), "{text:?}");
        }
    }

    #[test]
    fn generated_passwords_and_phrases_have_no_flaw() {
        for text in [" k3y \r\nold\n", "#k3y!", "//k3y==\nold", "KEYS====", "k3y=x\"", "our secret is: long"] {
            assert_eq!(flaw(text), None, "{text:?}");
        }
    }
}
