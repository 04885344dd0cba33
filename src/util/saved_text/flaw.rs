//! Detects stray text in a value, such as quotes or a comment. Each check returns a description to print after the
//! setting's name. The description never includes the value.

const COMMENT: &str = "is a comment, which counts as the value and can be guessed";
const TRAILING_COMMENT: &str = "ends with a comment, which counts as part of the value";
pub(crate) const ASSIGNMENT: &str = "begins with a variable name, which counts as part of the value";
pub(crate) const UNEXPANDED: &str = "has shell syntax ($ or ~) that was not expanded";

/// The check of every secret, token and password. Returns the first line that has stray text, counted from 1.
pub(crate) fn of_secret(text: &str) -> Option<(usize, &'static str)> {
    let is_only_word = text.split_whitespace().count() == 1;
    (1..).zip(text.lines()).find_map(|(number, line)| Some((number, of_secret_line(line.trim(), is_only_word)?)))
}

fn of_secret_line(line: &str, is_only_word: bool) -> Option<&'static str> {
    let visible = line.trim_start_matches('\u{feff}');
    // Avoid false positives: a generated password may begin with `#`, and base64 may begin with `//`.
    if !is_only_word && ["#", ";", "// "].iter().any(|mark| visible.starts_with(mark)) {
        return Some(COMMENT);
    }
    of_value(line).or_else(|| is_assignment(line).then_some(ASSIGNMENT))
}

/// Detects stray text in a setting whose value is used untrimmed.
pub(crate) fn of_setting(value: &str) -> Option<&'static str> {
    if value.contains("-----BEGIN") {
        Some("holds PEM text instead of the name of a file")
    } else if value.ends_with('\r') {
        Some("ends with a carriage return (a Windows line ending), which counts as part of the value")
    } else if value.ends_with('\n') {
        Some("ends with a line break, which counts as part of the value")
    } else if value.trim_start().starts_with("# ") {
        Some(COMMENT)
    } else if value.trim() != value {
        Some("has white space around it, which counts as part of the value")
    } else if value.trim_start_matches("export ").starts_with("ROOMRAFT_") && value.contains('=') {
        Some(ASSIGNMENT)
    } else if value.starts_with("[\"") || value.starts_with("['") {
        Some("has brackets and quotes, which count as part of the value")
    } else {
        of_value(value)
    }
}

/// Checks for the flaws common to secrets and settings.
pub(crate) fn of_value(value: &str) -> Option<&'static str> {
    const QUOTES: [char; 8] = ['"', '\'', '`', '“', '”', '„', '‘', '’'];
    if value.starts_with('\u{feff}') {
        Some("begins with a byte order mark, which counts as part of the value")
    } else if value.contains(is_invisible) {
        Some("has an invisible character, which counts as part of the value")
    } else if value.starts_with(QUOTES) && value.ends_with(QUOTES) {
        Some("is in quotes, which count as part of the value")
    } else if value.contains(" # ") || value.contains("\t# ") {
        Some(TRAILING_COMMENT)
    } else {
        is_reference(value).then_some(UNEXPANDED)
    }
}

pub(crate) fn is_invisible(c: char) -> bool {
    (c.is_control() && c != '\t') || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

/// Whether `value` is an unexpanded shell reference: `$NAME`, `${NAME}` or `$(command)`.
fn is_reference(value: &str) -> bool {
    let Some(name) = value.strip_prefix('$') else { return false };
    is_variable(name) || matches!(name.as_bytes(), [b'{', .., b'}'] | [b'(', .., b')'])
}

fn is_variable(name: &str) -> bool {
    name.len() >= 3 && name.chars().all(|c| c.is_ascii_uppercase() || c == '_')
}

fn is_assignment(line: &str) -> bool {
    let line = line.strip_prefix("export ").unwrap_or(line);
    let Some((name, value)) = line.split_once(['=', ':']) else { return false };
    let name = name.trim_end();
    let is_key = name.to_lowercase().contains("secret") && !name.contains(' ');
    let is_base64_padding = value.chars().all(|c| c == '=');
    (is_variable(name) || is_key) && !is_base64_padding
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_secret_is_reported_with_cause_and_line() {
        for (text, line, cause) in [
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
        ] {
            assert!(of_secret(text).is_some_and(|found| found.0 == line && found.1.contains(cause)), "{text:?}");
        }
    }

    #[test]
    fn generated_passwords_and_phrases_have_no_flaw() {
        let passwords = ["#k3y!", "x$Y9 #z", "#x${9\n", "//k3y==\nold", "KEYS====", "k3y=x\""];
        for text in passwords.into_iter().chain([" k3y \r\nold\n", "our secret is: long"]) {
            assert_eq!(of_secret(text), None, "{text:?}");
        }
    }
}
