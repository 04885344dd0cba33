//! Searches JavaScript without parsing it, so comments and strings count as code.

/// How far before a name its statement is searched.
const STATEMENT_BYTES_MAX: usize = 200;
pub(super) const QUOTES: [char; 3] = ['"', '\'', '`'];

/// Returns the text before and after each place at which `word` is a whole name.
pub(super) fn around<'a>(word: &'a str, text: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    text.match_indices(word).filter_map(|found| sides_of_name(text, found))
}

/// Returns the last place of [`around`].
pub(super) fn last_place<'a>(word: &str, text: &'a str) -> Option<(&'a str, &'a str)> {
    text.rmatch_indices(word).find_map(|found| sides_of_name(text, found))
}

fn sides_of_name<'a>(text: &'a str, (at, word): (usize, &str)) -> Option<(&'a str, &'a str)> {
    let sides = (&text[..at], &text[at + word.len()..]);
    Some(sides).filter(|(before, after)| !before.ends_with(is_in_name) && !after.starts_with(is_in_name))
}

/// Returns the end of `text`, from the start of its last statement.
pub(super) fn statement(text: &str) -> &str {
    end_of(text).rsplit(';').next().unwrap_or_default()
}

/// Whether the last line of `text` starts with `//`.
pub(super) fn is_commented_out(text: &str) -> bool {
    end_of(text).rsplit('\n').next().is_some_and(|line| line.trim_start().starts_with("//"))
}

fn end_of(text: &str) -> &str {
    &text[text.floor_char_boundary(text.len().saturating_sub(STATEMENT_BYTES_MAX))..]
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

pub(super) fn is_key((before, after): (&str, &str)) -> bool {
    // A comment may stand between the comma and a key on its own line.
    before.trim_end_matches([' ', '\t']).ends_with(['{', ',', '\n'])
        && after.trim_start().starts_with([':', ',', '}', '('])
}

/// Splits `text` at the bracket that closes one which was opened before it.
pub(super) fn split_at_close(text: &str, [open, close]: [char; 2]) -> (&str, &str) {
    let mut depth = 1;
    let end = text.find(|letter| {
        depth += i32::from(letter == open) - i32::from(letter == close);
        depth == 0
    });
    text.split_at(end.unwrap_or(text.len()))
}
