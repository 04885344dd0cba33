//! Finds out from a script's text how it uses a global.
//!
//! A getter cannot tell `typeof NAME` from a read that needs the value, but the stack has the place of the read. Comments
//! and strings count as mentions too. No read has their place, but they can look like a polyfill. The log says
//! so, and the script then runs as it would without our global.

use std::collections::{BTreeMap, BTreeSet};

use super::text_search::{QUOTES, around, is_assigned, is_in_name, last_name, statement};

/// The starts of the names of encodings other than UTF-8.
const ENCODINGS: &str = "latin1 latin2 ascii us-ascii utf-16 utf16 ucs-2 iso-8859 iso-2022 windows-125 cp125 shift_jis shift-jis \
                         sjis euc- gbk gb2312 gb18030 big5 koi8";
/// How far from a name the loop or function that installs it is searched. Other libraries of a bundle are further away.
const NEARBY_BYTES_MAX: usize = 2000;

/// What a place in a script does with a global.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// `typeof NAME` or `globalThis.NAME`, which are `undefined` without it.
    Test,
    /// `NAME` alone, which throws without it.
    Read,
    /// `new NAME`, `extends NAME`, `NAME(…)` or `NAME.member`.
    Use,
}

/// All mentions of one global in a script.
#[derive(Debug, Default)]
pub(super) struct Mentions {
    /// All but the tests, by the end of their frame in a stack: `:LINE:COLUMN)`.
    accesses: BTreeMap<String, Access>,
    pub(super) is_mentioned: bool,
    /// Whether the script may ask with `in` or `hasOwn`, which find a getter too.
    pub(super) is_looked_up: bool,
    pub(super) own: Option<Own>,
}

/// What a script seems to bring in place of our global.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Own {
    /// It assigns the global.
    Polyfill,
    /// It has something that does more than ours, and may choose that after a test.
    Fallback,
    /// It has the name as a key or string, near code that sets `globalThis[variable]`.
    Computed,
}

impl Mentions {
    pub(super) fn of(name: &str, text: &str) -> Self {
        if around(name, text).next().is_none() {
            return Self::default();
        }
        let mut mentions = Self {
            is_mentioned: true,
            own: needs_more_than_ours(name, text).then_some(Own::Fallback),
            ..Self::default()
        };
        let lines: Vec<_> = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        let roots = names_of_global_this(text);
        for (before, after) in around(name, text) {
            mentions.is_looked_up |= is_lookup(after);
            if is_assignment(before, after, &roots) {
                mentions.own = Some(Own::Polyfill);
            } else if is_key_or_string(before, after) {
                mentions.find_computed_polyfill(nearby(text, before.len()));
            }
            if let Some((at, access)) = access(before, after) {
                let line = lines.partition_point(|start| *start <= at);
                mentions.accesses.insert(format!(":{line}:{})", at - lines[line - 1] + 1), access);
            }
        }
        mentions
    }

    fn find_computed_polyfill(&mut self, code: &str) {
        let roots = names_of_global_this(code);
        let places = || roots.iter().flat_map(|root| around(root, code));
        if places().any(|(before, after)| sets_computed_key(before, after)) {
            self.own.get_or_insert(Own::Computed);
            self.is_looked_up |= places().any(|(before, _)| last_name(before) == "in")
                || ["hasOwn", "Reflect.has"].iter().any(|call| code.contains(call));
        }
    }

    pub(super) fn is_read(&self) -> bool {
        !self.accesses.is_empty()
    }

    /// Returns how the script in `file` has reached the getter that has this `stack`.
    pub(super) fn access_in(&self, stack: &str, file: &str) -> Access {
        let place = stack.lines().find_map(|frame| Some(frame.rsplit_once(file)?.1));
        place.and_then(|place| self.accesses.get(place)).copied().unwrap_or(Access::Test)
    }
}

/// Returns the offset at which the engine reports the access, unless it is a test.
fn access(before: &str, after: &str) -> Option<(usize, Access)> {
    let start = before.strip_suffix("globalThis.").unwrap_or(before);
    let operator = start.trim_end_matches(|letter: char| letter.is_whitespace() || letter == '(');
    let has_member = after.trim_start().starts_with(['.', '(']) || (!before.ends_with('.') && after.starts_with("?."));
    if has_member || ["new", "extends"].contains(&last_name(operator)) {
        Some((start.len(), Access::Use))
    } else {
        (!operator.ends_with("typeof") && !before.ends_with('.')).then_some((before.len(), Access::Read))
    }
}

fn is_lookup(after: &str) -> bool {
    after.strip_prefix(QUOTES).map(str::trim_start).is_some_and(|next| next.starts_with("in ") || next.starts_with(')'))
}

fn is_assignment(before: &str, after: &str, roots: &BTreeSet<&str>) -> bool {
    if let Some(owner) = before.trim_end_matches(QUOTES).strip_suffix(['.', '[']) {
        return roots.contains(last_name(owner)) && is_assigned(after);
    }
    let is_key = after.trim_start_matches(QUOTES).trim_start().starts_with([':', ',', '}']);
    let mut calls = ["defineProperty(", "defineProperties(", "assign(", "Reflect.set("]
        .into_iter()
        .filter_map(|call| statement(before).rsplit_once(call)?.1.split_once(','));
    is_key && calls.any(|(target, _)| roots.contains(target.trim()))
}

fn is_key_or_string(before: &str, after: &str) -> bool {
    let is_key = before.trim_end().ends_with(['{', ',']) && after.starts_with(':');
    is_key || (before.ends_with(QUOTES) && after.starts_with(QUOTES))
}

/// Whether the object at this place gets a property whose name is in a variable.
fn sets_computed_key(before: &str, after: &str) -> bool {
    let key = after.strip_prefix(['[', ',']).map(str::trim_start).filter(|key| key.starts_with(is_in_name));
    let Some(rest) = key.map(|key| key.trim_start_matches(is_in_name)) else { return false };
    ["defineProperty(", "Reflect.set("].iter().any(|call| before.ends_with(call))
        || (after.starts_with('[') && is_assigned(rest))
}

fn nearby(text: &str, at: usize) -> &str {
    &text
        [text.floor_char_boundary(at.saturating_sub(NEARBY_BYTES_MAX))..text.floor_char_boundary(at + NEARBY_BYTES_MAX)]
}

/// Returns `globalThis`, and the variables that are set to it.
fn names_of_global_this(text: &str) -> BTreeSet<&str> {
    let values = around("globalThis", text)
        .filter(|(before, after)| !before.ends_with("typeof ") && !after.starts_with(['.', '[']));
    let variables =
        values.filter_map(|(before, _)| statement(before).rsplit([',', '{', '(', '\n']).next()?.split_once('='));
    variables.map(|(variable, _)| last_name(variable)).filter(|name| !name.is_empty()).chain(["globalThis"]).collect()
}

fn needs_more_than_ours(name: &str, text: &str) -> bool {
    let is_key = |(before, after): (&str, &str)| {
        before.trim_end().ends_with(['{', ',']) && after.trim_start().starts_with([':', ',', '}'])
    };
    let is_encoding = |label: &str| {
        ENCODINGS
            .split(' ')
            .any(|known| label.get(..known.len()).is_some_and(|start| start.eq_ignore_ascii_case(known)))
    };
    match name {
        "crypto" => text.contains(".subtle") && around("subtle", text).any(is_key),
        "TextDecoder" => text.split(QUOTES).any(is_encoding),
        _ => false,
    }
}
