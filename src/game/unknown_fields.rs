//! Finds the fields of a saved state that a room's type does not know.
//!
//! serde cannot report them inside `flatten` or internally tagged enums. So the restored room is serialized again, and
//! each key that it lacks is a *suspect*. Aliases, skipped fields and reordered sets are suspects too. A *probe* rules
//! these out: it replaces the value by a marker, and the key is unknown only if the type ignores that marker.

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value, json};

use crate::util::json_text::{have_same_keys, write_json};

/// Maximum probes in each of three searches: top-level fields, nested ones, and their parents.
const PROBES_MAX: usize = 64;
const MARKER: &str = "roomraft-probe-for-unknown-fields";

/// The fields of a saved state that the room's type ignores.
#[derive(Debug, Default)]
pub(super) struct UnknownFields {
    pub(super) top_level: Map<String, Value>,
    /// JSON pointers. A field that many items of a list or map have is listed once.
    pub(super) nested: Vec<String>,
}

impl UnknownFields {
    /// Compares `room` with the `state` that it was read from. `state` is unchanged afterwards.
    pub(super) fn find<R: Serialize + DeserializeOwned>(room: &R, state: &mut Value) -> Self {
        if Self::are_ruled_out(room, &state.to_string()) {
            return Self::default();
        }
        let Some(rewritten) = unless_panicked(|| serde_json::to_value(room).ok()) else { return Self::default() };
        Self::among_suspects(state, &rewritten, |state| serde_json::to_string(&R::deserialize(state).ok()?).ok())
    }

    /// Whether `room` writes the same keys as the JSON `text` that it was read from. Most restores need no more.
    pub(super) fn are_ruled_out(room: &impl Serialize, text: &str) -> bool {
        let mut rewritten = Vec::with_capacity(text.len());
        unless_panicked(|| write_json(room, &mut rewritten).ok()).is_some()
            && have_same_keys(&rewritten, text.as_bytes())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.top_level.is_empty() && self.nested.is_empty()
    }

    /// Returns the JSON pointers of all fields.
    pub(super) fn into_pointers(self) -> Vec<String> {
        self.top_level.keys().map(|key| pointer(&[Step::Key(key)])).chain(self.nested).collect()
    }

    fn among_suspects(state: &mut Value, rewritten: &Value, rewrite: Rewrite) -> Self {
        let mut suspects = Suspects::default();
        suspects.collect(state, rewritten);
        let (top_level, nested): (Vec<_>, Vec<_>) =
            suspects.pointers.into_values().partition(|pointer| pointer.rfind('/') == Some(0));
        let [mut top_level, nested] = [top_level, nested].map(|suspects| confirmed(state, &suspects, rewrite));
        let nested = with_known_parent(state, nested, rewrite);
        top_level.sort_unstable();
        let fields = state.as_object().into_iter().flatten();
        let unknown = fields.filter(|(key, _)| top_level.binary_search(&pointer(&[Step::Key(key)])).is_ok());
        Self { top_level: unknown.map(|(key, value)| (key.clone(), value.clone())).collect(), nested }
    }
}

/// Reads a state as the room's type, and writes it as JSON again.
type Rewrite = fn(&Value) -> Option<String>;

/// A game's own serde code may panic at a marker, or before `on_restore` has run. That must not fail the restore.
fn unless_panicked<T>(call: impl FnOnce() -> Option<T>) -> Option<T> {
    catch_unwind(AssertUnwindSafe(call)).ok().flatten()
}

/// Returns the suspects that are unknown. Probes all at once, and halves each group that contains a known field.
fn confirmed(state: &mut Value, suspects: &[String], rewrite: Rewrite) -> Vec<String> {
    let mut groups = vec![suspects];
    let mut unknown = Vec::new();
    for _ in 0..PROBES_MAX {
        let Some(group) = groups.pop().filter(|group| !group.is_empty()) else { break };
        if are_ignored(state, group, rewrite) {
            unknown.extend_from_slice(group);
        } else if group.len() > 1 {
            groups.extend(group.chunks(group.len().div_ceil(2)));
        }
    }
    unknown
}

/// Removes the contents of fields that the type writes but never reads, as with `skip_deserializing`.
fn with_known_parent(state: &mut Value, mut nested: Vec<String>, rewrite: Rewrite) -> Vec<String> {
    let mut is_read: BTreeMap<String, bool> = BTreeMap::new();
    nested.retain(|pointer| {
        let parent = pointer.rsplit_once('/').map_or("", |(parent, _)| parent);
        let may_probe = is_read.len() < PROBES_MAX;
        *is_read
            .entry(parent.to_owned())
            .or_insert_with(|| may_probe && !are_ignored(state, &[parent.to_owned()], rewrite))
    });
    nested
}

fn are_ignored(state: &mut Value, pointers: &[String], rewrite: Rewrite) -> bool {
    // Only a type that accepts any JSON reads this list. An object would also fit any struct with defaults.
    let mut values = vec![json!([MARKER, [0.5, MARKER], true]); pointers.len()];
    let mut swap = |state: &mut Value| {
        for (pointer, value) in pointers.iter().zip(&mut values) {
            if let Some(field) = state.pointer_mut(pointer) {
                std::mem::swap(field, value);
            }
        }
    };
    swap(state);
    let rewritten = unless_panicked(|| rewrite(state));
    swap(state);
    // Players cannot imitate this text, because the quotes inside a string are escaped.
    rewritten.is_some_and(|text| !text.contains(&format!("[0.5,\"{MARKER}\"]")))
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Key(&'a str),
    Index(usize),
}

fn pointer(path: &[Step<'_>]) -> String {
    let text = |step: &Step<'_>| match step {
        Step::Key(key) => format!("/{}", key.replace('~', "~0").replace('/', "~1")),
        Step::Index(index) => format!("/{index}"),
    };
    path.iter().map(text).collect()
}

#[derive(Default)]
struct Suspects<'a> {
    path: Vec<Step<'a>>,
    /// The first suspect of each top-level field, depth and key.
    pointers: BTreeMap<(&'a str, usize, &'a str), String>,
}

impl<'a> Suspects<'a> {
    fn collect(&mut self, saved: &'a Value, rewritten: &Value) {
        match (saved, rewritten) {
            (Value::Object(saved), Value::Object(rewritten)) => {
                for (key, saved) in saved {
                    self.path.push(Step::Key(key));
                    match rewritten.get(key) {
                        Some(rewritten) => self.collect(saved, rewritten),
                        None => self.add(key),
                    }
                    self.path.pop();
                }
            }
            (Value::Array(saved), Value::Array(rewritten)) => {
                for (index, (saved, rewritten)) in saved.iter().zip(rewritten).enumerate() {
                    self.path.push(Step::Index(index));
                    self.collect(saved, rewritten);
                    self.path.pop();
                }
            }
            _ => {}
        }
    }

    fn add(&mut self, key: &'a str) {
        let top_level = if let Some(&Step::Key(key)) = self.path.first() { key } else { "" };
        self.pointers.entry((top_level, self.path.len(), key)).or_insert_with(|| pointer(&self.path));
    }
}
