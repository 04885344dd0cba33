//! Finds out from a script's text how it uses a global.
//!
//! A getter cannot tell `typeof NAME` from a read that needs the value, but the stack has the place of the read. Comments
//! and strings count as mentions too. That does no harm, since no read has their place.

use std::collections::BTreeMap;

use rquickjs::{Ctx, Exception};

/// The starts of the names of encodings other than UTF-8.
const ENCODINGS: [&str; 13] = [
    "latin",
    "ascii",
    "utf-16",
    "utf16",
    "ucs",
    "iso-",
    "windows-",
    "shift_jis",
    "euc-",
    "gbk",
    "gb18030",
    "big5",
    "koi8",
];
const QUOTES: [char; 3] = ['"', '\'', '`'];

/// What a place in a script does with a global.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// `typeof NAME` or `globalThis.NAME`, which are `undefined` without it.
    Test,
    /// `NAME` alone, which throws without it.
    Read,
    /// `new NAME`, `NAME(…)` or `NAME.member`.
    Use,
}

/// All mentions of one global in a script.
#[derive(Debug, Default)]
pub(super) struct Mentions {
    /// All but the tests, by the end of their frame in a stack: `:LINE:COLUMN)`.
    accesses: BTreeMap<String, Access>,
    pub(super) is_mentioned: bool,
    /// Whether the script asks with `in` or `hasOwn`, which find a getter too.
    pub(super) is_looked_up: bool,
    /// Whether the script may assign the global, or have a fallback that does more than ours.
    pub(super) has_own: bool,
}

impl Mentions {
    pub(super) fn of(name: &str, text: &str) -> Self {
        let mut mentions = Self { has_own: needs_more_than_ours(name, text), ..Self::default() };
        let lines: Vec<_> = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        for (before, after) in around(name, text) {
            mentions.is_mentioned = true;
            mentions.is_looked_up |= is_lookup(after);
            mentions.has_own |= is_assignment(before, after);
            if let Some((at, access)) = access(before, after) {
                let line = lines.partition_point(|start| *start <= at);
                mentions.accesses.insert(format!(":{line}:{})", at - lines[line - 1] + 1), access);
            }
        }
        mentions
    }

    pub(super) fn is_read(&self) -> bool {
        !self.accesses.is_empty()
    }

    /// Returns how the script in `file` has reached the running getter, and the stack.
    pub(super) fn current_access(&self, js: &Ctx<'_>, file: &str) -> rquickjs::Result<(Access, String)> {
        let stack = Exception::from_message(js.clone(), "")?.stack().unwrap_or_default();
        let place = stack.lines().find_map(|frame| Some(frame.rsplit_once(file)?.1));
        Ok((place.and_then(|place| self.accesses.get(place)).copied().unwrap_or(Access::Test), stack))
    }
}

/// Returns the text before and after each place at which `word` is a whole name.
fn around<'a>(word: &'a str, text: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let is_in_name = |letter: char| letter.is_alphanumeric() || "_$".contains(letter);
    let sides = text.match_indices(word).map(|(at, _)| (&text[..at], &text[at + word.len()..]));
    sides.filter(move |(before, after)| !before.ends_with(is_in_name) && !after.starts_with(is_in_name))
}

/// Returns the offset at which the engine reports the access, unless it is a test.
fn access(before: &str, after: &str) -> Option<(usize, Access)> {
    let start = before.strip_suffix("globalThis.").unwrap_or(before);
    let operator = start.trim_end_matches(|letter: char| letter.is_whitespace() || letter == '(');
    if operator.ends_with("new") || after.trim_start().starts_with(['.', '(']) {
        Some((start.len(), Access::Use))
    } else {
        (!operator.ends_with("typeof") && !before.ends_with('.')).then_some((before.len(), Access::Read))
    }
}

fn is_lookup(after: &str) -> bool {
    after.strip_prefix(QUOTES).map(str::trim_start).is_some_and(|next| next.starts_with("in ") || next.starts_with(')'))
}

fn is_assignment(before: &str, after: &str) -> bool {
    let owner = before.trim_end_matches(|letter: char| letter.is_whitespace() || "{\"'".contains(letter));
    let is_member = owner.ends_with(['.', '[']) && !owner.ends_with("this.") && !owner.ends_with("exports.");
    let operator = after.trim_start_matches(|letter: char| letter.is_whitespace() || "\"']?|".contains(letter));
    // The second is a call of `defineProperty` or `assign`.
    (is_member && operator.starts_with('=') && !operator.starts_with("==")) || owner.ends_with("(globalThis,")
}

fn needs_more_than_ours(name: &str, text: &str) -> bool {
    let is_key =
        |(before, after): (&str, &str)| !before.ends_with('.') && after.trim_start().starts_with([':', ',', '}', '(']);
    let is_encoding = |argument: &str| {
        let label = argument.trim_start().strip_prefix(QUOTES).unwrap_or_default();
        ENCODINGS.iter().any(|known| label.get(..known.len()).is_some_and(|start| start.eq_ignore_ascii_case(known)))
    };
    match name {
        "crypto" => around("subtle", text).any(is_key),
        "TextDecoder" => text.split(['(', '=', ':', ',', '[', '?']).any(is_encoding),
        _ => false,
    }
}
