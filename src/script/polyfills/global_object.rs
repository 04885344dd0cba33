//! Finds out from a script's text what it does with `globalThis`.
//!
//! In doubt, a script may set or look up a name: its polyfill must go on working, while it could do without ours.

use std::collections::{BTreeMap, BTreeSet};

use super::text_search::{QUOTES, around, is_assigned, is_in_name, last_name, last_place, split_at_close, statement};

const SETTING_CALLS: [&str; 4] = ["defineProperty(", "defineProperties(", "assign(", "Reflect.set("];
const LOOKUP_CALLS: [&str; 5] =
    ["hasOwn(", "hasOwnProperty.call(", "Reflect.has(", "getOwnPropertyDescriptor(", "getOwnPropertyNames("];
const MINIFIED_NAME_BYTES_MAX: usize = 2;
/// How many earlier mentions are read to find a key's value.
const STEPS_BACK_MAX: usize = 100;

/// An expression that names a property, or an object with the properties.
#[derive(Clone, Copy)]
struct Key<'a> {
    before: &'a str,
    code: &'a str,
}

#[derive(Default)]
pub(super) struct GlobalObject<'a> {
    /// `globalThis`, and the variables that are set to it.
    names: BTreeSet<&'a str>,
    set_keys: Vec<Key<'a>>,
    /// Those of `in`, `hasOwn` and the like.
    lookup_keys: Vec<Key<'a>>,
    /// Whether a function of the script gets it, and so may do both.
    is_passed_on: bool,
    /// Whether it may have further names, such as a parameter or the result of a call.
    pub(super) may_have_other_names: bool,
}

impl<'a> GlobalObject<'a> {
    pub(super) fn of(text: &'a str) -> Self {
        let mut object = Self {
            is_passed_on: around("globalThis", text).any(is_argument),
            may_have_other_names: around("globalThis", text).any(is_value)
                || around("return this", text).any(|(before, _)| before.ends_with(QUOTES)),
            ..Self::default()
        };
        for (name, scope) in names_and_scopes(text) {
            object.names.insert(name);
            for (before, after) in around(name, scope) {
                object.set_keys.extend(set_key(before, after));
                object.lookup_keys.extend(lookup_key(before, after));
            }
        }
        object
    }

    /// Whether the name at this place becomes a global.
    pub(super) fn is_assignment(&self, (before, after): (&str, &str)) -> bool {
        if let Some(owner) = before.trim_end_matches(QUOTES).strip_suffix(['.', '[']) {
            return self.names.contains(last_name(owner)) && is_assigned(after);
        }
        let calls = SETTING_CALLS.iter().filter_map(|call| Some(statement(before).rsplit_once(call)?.1));
        let open_calls = calls.filter(|arguments| split_at_close(arguments, ['(', ')']).1.is_empty());
        let mut targets = open_calls.filter_map(|arguments| Some(arguments.split_once(',')?.0.trim()));
        after.trim_start_matches(QUOTES).trim_start().starts_with([':', ',', '}'])
            && targets.any(|target| self.names.contains(target))
    }

    pub(super) fn may_set(&self, name: &str) -> bool {
        self.is_passed_on || self.set_keys.iter().any(|key| self.may_be(*key, name))
    }

    pub(super) fn may_look_up(&self, name: &str) -> bool {
        self.is_passed_on || self.lookup_keys.iter().any(|key| self.may_be(*key, name))
    }

    /// Many libraries keep one global of their own, so a variable is followed back to its value.
    fn may_be(&self, mut key: Key<'_>, name: &str) -> bool {
        for _ in 0..STEPS_BACK_MAX {
            let Some(variable) = as_variable(key.code) else { return !is_other_literal(key.code, name) };
            let Some((before, after)) = last_place(variable, key.before) else { break };
            key.before = before;
            match after.trim_start().strip_prefix('=') {
                Some(value) => key.code = value.trim_start().trim_start_matches("/* @__PURE__ */ "),
                None if self.is_read(before, after) => {}
                None => break,
            }
        }
        true
    }

    /// Whether this place leaves a variable as it is: a key of the global object, or a word that follows another.
    fn is_read(&self, before: &str, after: &str) -> bool {
        let word = last_name(before);
        if !word.is_empty() {
            return !["const", "let", "var"].contains(&word);
        }
        let owner = after.strip_prefix(" in ").and_then(|next| next.split(|letter| !is_in_name(letter)).next());
        let owner = owner.or_else(|| before.trim_end().strip_suffix(['[', ',']).map(last_name));
        owner.is_some_and(|owner| self.names.contains(owner))
    }
}

/// Returns each name of the global object, with the code in which it has that name.
fn names_and_scopes(text: &str) -> BTreeSet<(&str, &str)> {
    let mut locals = BTreeMap::new();
    let variables = around("globalThis", text).filter(|place| is_value(*place)).filter_map(|(before, after)| {
        let (variable, _) = statement(before).rsplit([',', '{', '(', '\n']).next()?.split_once('=')?;
        let name = Some(last_name(variable)).filter(|name| !name.is_empty())?;
        // A minifier gives the same names to the variables of all functions.
        let is_local = *locals.entry(name).or_insert_with(|| {
            name.len() <= MINIFIED_NAME_BYTES_MAX
                && around(name, text).filter(|(_, after)| is_assigned(after)).nth(1).is_some()
        });
        Some((name, if is_local { split_at_close(after, ['{', '}']).0 } else { text }))
    });
    variables.chain([("globalThis", text)]).collect()
}

fn is_value((before, after): (&str, &str)) -> bool {
    !["typeof", "in"].contains(&last_name(before)) && !after.starts_with(['.', '[']) && !after.starts_with("?.")
}

/// The built-in functions do not count, since their effect is known.
fn is_argument((before, after): (&str, &str)) -> bool {
    let is_in_callee = |letter| is_in_name(letter) || ".)}".contains(letter);
    let is_own_call = |start: &str| {
        let callee = start.rsplit(|letter| !is_in_callee(letter)).next().unwrap_or_default();
        !callee.is_empty() && !["Object.", "Reflect.", ".bind"].iter().any(|known| callee.contains(known))
    };
    let before = before.trim_end();
    (before.ends_with(',') || before.strip_suffix('(').is_some_and(is_own_call))
        && after.trim_start().starts_with([',', ')'])
}

/// Returns the key that the object at this place gets.
fn set_key<'a>(before: &'a str, after: &'a str) -> Option<Key<'a>> {
    let Some(inside) = after.strip_prefix('[') else { return key_argument(&SETTING_CALLS, before, after) };
    let (key, rest) = split_at_close(inside, ['[', ']']);
    is_assigned(rest).then_some(Key { before, code: key.trim() })
}

/// Returns the key that the object at this place is asked for. One that is not plain to see is empty.
fn lookup_key<'a>(before: &'a str, after: &'a str) -> Option<Key<'a>> {
    if let Some(inside) = after.strip_prefix(".hasOwnProperty(") {
        Some(Key { before, code: split_at_close(inside, ['(', ')']).0 })
    } else if last_name(before) == "in" && !after.starts_with(['.', '[']) {
        let operand = before.trim_end().strip_suffix("in")?.trim_end();
        (!operand.ends_with(QUOTES))
            .then(|| Key { before: operand.trim_end_matches(is_in_name), code: last_name(operand) })
    } else {
        key_argument(&LOOKUP_CALLS, before, after)
    }
}

/// Returns the second argument, if the object at this place is the first argument of one of the `calls`.
fn key_argument<'a>(calls: &[&str], before: &'a str, after: &'a str) -> Option<Key<'a>> {
    let is_call = calls.iter().any(|call| before.trim_end().ends_with(call)) && after.starts_with([',', ')']);
    is_call.then(|| Key { before, code: split_at_close(after, ['(', ')']).0.trim_start_matches(',').trim() })
}

/// Returns the variable, if the expression at the start of `code` is nothing else.
fn as_variable(code: &str) -> Option<&str> {
    let (name, rest) = code.split_at(code.find(|letter| !is_in_name(letter)).unwrap_or(code.len()));
    (!name.is_empty() && (rest.is_empty() || rest.starts_with([';', ',', '\r', '\n']))).then_some(name)
}

fn is_other_literal(code: &str, name: &str) -> bool {
    let is_other_text = |text: &str| !text.starts_with(name) && !text.starts_with("${");
    let has_other_keys = |inside| {
        let (members, _) = split_at_close(inside, ['{', '}']);
        ![name, "...", "]:"].iter().any(|part| members.contains(part))
    };
    code.starts_with("Symbol")
        || code.strip_prefix(QUOTES).is_some_and(is_other_text)
        || code.strip_prefix('{').is_some_and(has_other_keys)
}
