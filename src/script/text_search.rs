//! Searches JavaScript without parsing it, so comments and strings count as code.

/// How far before a name its statement is searched.
const STATEMENT_BYTES_MAX: usize = 200;
pub(super) const QUOTES: [char; 3] = ['"', '\'', '`'];

/// Returns the text before and after each place at which `word` is a whole name.
pub(super) fn around<'a>(word: &'a str, text: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let sides = text.match_indices(word).map(|(at, _)| (&text[..at], &text[at + word.len()..]));
    sides.filter(|(before, after)| !before.ends_with(is_in_name) && !after.starts_with(is_in_name))
}

/// Returns the end of `text`, from the start of its last statement.
pub(super) fn statement(text: &str) -> &str {
    let end = &text[text.floor_char_boundary(text.len().saturating_sub(STATEMENT_BYTES_MAX))..];
    end.rsplit(';').next().unwrap_or(end)
}

pub(super) fn last_name(text: &str) -> &str {
    text.trim_end().rsplit(|letter| !is_in_name(letter)).next().unwrap_or_default()
}

pub(super) fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || "_$".contains(letter)
}

pub(super) fn is_assigned(after: &str) -> bool {
    let operator = after.trim_start_matches(|letter: char| letter.is_whitespace() || "\"']?|".contains(letter));
    operator.starts_with('=') && !operator.starts_with("==")
}
