//! Detects stray text, such as comments or quotes, in a cluster secret.

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};

use super::flaw::of_secret_line;

/// A probable mistake in one line of the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} of the cluster secret {problem}")]
pub(crate) struct SecretFlaw {
    line: usize,
    problem: &'static str,
}

/// Yields each non-empty line, trimmed, with its flaw if any.
pub(crate) fn checked_lines(text: &str) -> impl Iterator<Item = (&str, Option<SecretFlaw>)> {
    let is_one_word = text.split_whitespace().count() == 1;
    let lines = text.lines().map(str::trim).zip(1..).filter(|(text, _)| !text.is_empty());
    lines.map(move |(text, line)| {
        let problem = of_secret_line(text, is_one_word).or_else(|| encoded_twice(text));
        (text, problem.map(|problem| SecretFlaw { line, problem }))
    })
}

/// Detects a generated secret that was base64-encoded again, as in the output of `kubectl get secret`.
fn encoded_twice(line: &str) -> Option<&'static str> {
    let inner = URL_SAFE_NO_PAD.decode(STANDARD.decode(line).ok()?.trim_ascii()).ok()?;
    (inner.len() == 32).then_some("is a generated secret encoded as base64 again (`base64 -d` decodes it)")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flaw(text: &str) -> Option<SecretFlaw> {
        checked_lines(text).find_map(|(_, flaw)| flaw)
    }

    #[test]
    fn malformed_secret_is_reported_with_cause_and_line() {
        let encoded = STANDARD.encode(URL_SAFE_NO_PAD.encode([7; 32]) + "\n");
        let cases = [
            (encoded.as_str(), 1, "base64"),
            ("${CLUSTER_SECRET}", 1, "not expanded"),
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
