//! Detects stray text in a value, such as quotes or a comment. Each check returns a description to print after the
//! setting's name. The description never includes the value.

const COMMENT: &str = "is a comment, which counts as the value and can be guessed";
const TRAILING_COMMENT: &str = "ends with a comment, which counts as part of the value";
pub(crate) const ASSIGNMENT: &str = "begins with a variable name, which counts as part of the value";
pub(crate) const UNEXPANDED: &str = "has shell syntax ($ or ~) that was not expanded";

/// Describes a likely mistake in one line of a secret or password file, if any. Set `is_only_word` if the whole file is
/// one word; the line is then not treated as a comment.
pub(crate) fn of_secret_line(line: &str, is_only_word: bool) -> Option<&'static str> {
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

/// Detects `$NAME` or ` #comment` inside a value. Either may be intentional.
pub(crate) fn possible_in_setting(value: &str) -> Option<&'static str> {
    let has = |mark: &str, next: fn(char) -> bool| value.split(mark).skip(1).any(|rest| rest.starts_with(next));
    if has("$", |c| c.is_ascii_uppercase() || c == '_') {
        Some(UNEXPANDED)
    } else {
        (has(" #", char::is_alphabetic) || has("\t#", char::is_alphabetic)).then_some(TRAILING_COMMENT)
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
