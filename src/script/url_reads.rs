//! Finds the places at which a script needs `URL`.
//!
//! A getter cannot tell `typeof URL` from a read that needs the value, but the stack has the place of the read.

use std::collections::BTreeSet;

pub(super) const URL: &str = "URL";
const QUOTES: [char; 3] = ['"', '\'', '`'];

/// The reads that throw without `URL`, by the end of their frame in a stack: `:LINE:COLUMN)`.
#[derive(Debug, Default)]
pub(super) struct UrlReads(BTreeSet<String>);

impl UrlReads {
    /// Finds none in a script that may ask with `in` or `hasOwn`, since those would find the getter.
    pub(super) fn of(text: &str) -> Self {
        if mentions(text).any(is_lookup) {
            return Self::default();
        }
        let lines: Vec<_> = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        let place = |at: usize| {
            let line = lines.partition_point(|start| *start <= at);
            format!(":{line}:{})", at - lines[line - 1] + 1)
        };
        Self(mentions(text).filter_map(offset_of_read).map(place).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether one of them, in the script `file`, has reached the getter that has this `stack`.
    pub(super) fn has(&self, stack: &str, file: &str) -> bool {
        let place = stack.lines().find_map(|frame| Some(frame.rsplit_once(file)?.1));
        place.is_some_and(|place| self.0.contains(place))
    }
}

/// Returns the text before and after each mention. Those in comments and strings do no harm: no read has their place.
fn mentions(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let sides = text.match_indices(URL).map(|(at, _)| (&text[..at], &text[at + URL.len()..]));
    sides.filter(|(before, after)| !before.ends_with(is_in_name) && !after.starts_with(is_in_name))
}

fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || "_$".contains(letter)
}

/// Any function that gets the name may look it up.
fn is_lookup((before, after): (&str, &str)) -> bool {
    let next = after.strip_prefix(QUOTES).map(str::trim_start);
    before.ends_with(QUOTES) && next.is_some_and(|next| next.starts_with("in ") || next.starts_with(')'))
}

/// Returns where the engine reports the read. `typeof URL` and a bare `globalThis.URL` are only tests.
fn offset_of_read((before, after): (&str, &str)) -> Option<usize> {
    let start = before.strip_suffix("globalThis.").unwrap_or(before);
    let operator = start.trim_end_matches(|letter: char| letter.is_whitespace() || letter == '(');
    let operator = operator.rsplit(|letter| !is_in_name(letter)).next().unwrap_or_default();
    let is_used = after.trim_start().starts_with(['.', '(']) || ["new", "extends"].contains(&operator);
    (is_used || (operator != "typeof" && !before.ends_with('.'))).then_some(start.len())
}
