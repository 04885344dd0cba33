//! Finds out from a script's text how it uses a global.
//!
//! A getter cannot tell `typeof NAME` from a read that needs the value, but the stack has the place of the read. Comments
//! and strings count as mentions too. No read has their place, but they can look like a polyfill. The log says
//! so, and the script then runs as it would without our global.

use std::collections::BTreeMap;

use super::{
    global_object::GlobalObject,
    text_search::{QUOTES, around, is_assigned, is_commented_out, is_key, last_name},
};

/// The starts of the names of encodings other than UTF-8.
const ENCODINGS: &str = "latin1 latin2 ascii us-ascii utf-16 utf16 ucs-2 iso-8859 iso-2022 windows-125 cp125 shift_jis shift-jis \
                         sjis euc- gbk gb2312 gb18030 big5 koi8";

/// What a place in a script does with a global.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::script) enum Access {
    /// `typeof NAME` or `globalThis.NAME`, which are `undefined` without it.
    Test,
    /// `NAME` alone, which throws without it.
    Read,
    /// `new NAME`, `extends NAME`, `NAME(…)` or `NAME.member`.
    Use,
}

/// All mentions of one global in a script.
#[derive(Debug, Default)]
pub(in crate::script) struct Mentions {
    /// All but the tests, by the end of their frame in a stack: `:LINE:COLUMN)`.
    accesses: BTreeMap<String, Access>,
    pub(super) is_mentioned: bool,
    /// Whether the script may ask with `in` or `hasOwn`, which find a getter too.
    pub(in crate::script) is_looked_up: bool,
    /// Whether the name is in a table or list, which the script may look up under another name of `globalThis`. This is
    /// too weak a sign to withhold a global.
    pub(in crate::script) may_be_listed: bool,
    pub(in crate::script) own: Option<Own>,
}

/// What a script seems to bring in place of our global.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::script) enum Own {
    /// It assigns the global.
    Polyfill,
    /// It has something that does more than ours, and may choose that after a test.
    Fallback,
    /// It has the name as a key or string, and may set the global in a loop or a function.
    Indirect,
}

impl Mentions {
    pub(in crate::script) fn of(name: &str, text: &str) -> Self {
        if around(name, text).next().is_none() {
            return Self::default();
        }
        let global_object = GlobalObject::of(text);
        let mut mentions = Self {
            is_mentioned: true,
            is_looked_up: around(name, text).any(is_lookup) || global_object.may_look_up(name),
            may_be_listed: global_object.may_have_other_names && around(name, text).any(is_entry),
            own: own(name, text, &global_object),
            ..Self::default()
        };
        let lines: Vec<_> = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        for (before, after) in around(name, text) {
            if let Some((at, access)) = access(before, after) {
                let line = lines.partition_point(|start| *start <= at);
                mentions.accesses.insert(format!(":{line}:{})", at - lines[line - 1] + 1), access);
            }
        }
        mentions
    }

    pub(in crate::script) fn is_read(&self) -> bool {
        !self.accesses.is_empty()
    }

    /// Returns how the script in `file` has reached the getter that has this `stack`.
    pub(in crate::script) fn access_in(&self, stack: &str, file: &str) -> Access {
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

fn own(name: &str, text: &str, global_object: &GlobalObject<'_>) -> Option<Own> {
    let places = || around(name, text).filter(|(before, _)| !is_commented_out(before));
    let is_paired = places().any(|place| sets_member(place) || has_object_value(place));
    let is_listed = is_paired || places().any(|place| is_key(place) || (is_string(place) && !is_before_in(place.1)));
    if places().any(|place| global_object.is_assignment(place)) {
        Some(Own::Polyfill)
    } else if needs_more_than_ours(name, text) {
        Some(Own::Fallback)
    } else {
        let may_set = (is_paired && global_object.may_have_other_names) || (is_listed && global_object.may_set(name));
        may_set.then_some(Own::Indirect)
    }
}

/// Whether this is `owner.NAME = value`, unless the owner or the value shows that it is no polyfill.
fn sets_member((before, after): (&str, &str)) -> bool {
    let may_be_global = |owner| !["state", "this", "exports"].contains(&last_name(owner));
    let is_number = after.trim_start_matches([' ', '?', '|', '=']).starts_with(|letter: char| letter.is_ascii_digit());
    before.strip_suffix('.').is_some_and(may_be_global) && is_assigned(after) && !is_number
}

/// Whether this is `NAME: value` or `"NAME", value`, with a value that may be a polyfill.
fn has_object_value(place @ (before, after): (&str, &str)) -> bool {
    let value = if is_string(place) {
        after[1..].strip_prefix([':', ',']).filter(|_| !before.trim_end_matches(QUOTES).trim_end().ends_with('='))
    } else {
        after.strip_prefix(':').filter(|_| is_key(place))
    };
    let starts_object = |letter: char| letter.is_alphabetic() || "_${(".contains(letter);
    value.map(str::trim_start).is_some_and(|value| {
        value.starts_with(starts_object)
            && !["true", "false", "null", "globalThis."].iter().any(|other| value.starts_with(other))
    })
}

/// Schema libraries have `url: "URL"`, `URL: "a label"` and `URL: globalThis.URL`, which do not count.
fn is_entry(place @ (before, after): (&str, &str)) -> bool {
    let value = after.trim_start_matches([':', ' ']);
    (is_key(place) && !value.starts_with(QUOTES) && !value.starts_with("globalThis."))
        || sets_member(place)
        || (is_string(place) && !before.trim_end_matches(QUOTES).trim_end().ends_with(':'))
}

/// Any function that gets the name may look it up.
fn is_lookup(place @ (_, after): (&str, &str)) -> bool {
    is_string(place) && (is_before_in(after) || after[1..].trim_start().starts_with(')'))
}

fn is_before_in(after: &str) -> bool {
    after.trim_start_matches(QUOTES).trim_start().starts_with("in ")
}

/// The name of a symbol or module does not count.
fn is_string((before, after): (&str, &str)) -> bool {
    let is_other_name = |start: &str| ["Symbol(", "Symbol.for(", "require("].iter().any(|call| start.ends_with(call));
    before.strip_suffix(QUOTES).is_some_and(|start| !is_other_name(start)) && after.starts_with(QUOTES)
}

fn needs_more_than_ours(name: &str, text: &str) -> bool {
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
