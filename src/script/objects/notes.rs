//! What a state's JSON cannot say. Notes stand beside it, so no data of a player can pose as one.
//!
//! | List | Has, one after the other |
//! |---|---|
//! | `places` | `parent, key, length` for each object that a note needs. They count from 1; place 0 has the state as `state` |
//! | `values` | `place, key, count` and so many marks for neighbouring items. A count below 1 is a key without a value, at the position `-count` |
//! | `kinds` | the texts that marks from 0 stand for, which `revive.js` knows |
//!
//! A mark below 0 is a further reference to a place: see [`Reference`]. A value's parts are noted before it. The lists
//! are flat, because a restore has them in the room's memory.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{game::definition::ScriptNotes, util::sink::Key};

/// The names of the fields that each class gives a new instance.
pub(in crate::script) type ClassFields = BTreeMap<String, Vec<String>>;

#[derive(Default)]
pub(in crate::script) struct Notes {
    kinds: Vec<String>,
    /// The index of each of the `kinds`. Each constant with several paths has its own.
    marks: BTreeMap<String, usize>,
    places: Vec<Value>,
    values: Vec<Value>,
    /// The neighbours that were noted last.
    run: Option<Run>,
    /// Without the notes, the JSON would be no state that the script can use.
    pub(in crate::script) are_needed: bool,
}

struct Run {
    place: u32,
    next_index: u32,
    /// Where `values` has its count.
    count_at: usize,
}

#[derive(Clone, Copy)]
pub(in crate::script) struct Reference {
    pub(in crate::script) place: u32,
    /// Whether the JSON repeats the object here, instead of having `null`.
    pub(in crate::script) is_repeated: bool,
}

impl Reference {
    pub(in crate::script) fn mark(self) -> i64 {
        -2 * i64::from(self.place) - i64::from(self.is_repeated)
    }

    pub(super) fn of(mark: i64) -> Option<Self> {
        let number = u32::try_from(mark.checked_neg()?).ok().filter(|number| *number > 0)?;
        Some(Self { place: number / 2, is_repeated: number % 2 == 1 })
    }
}

impl Notes {
    pub(in crate::script) fn mark_of(&mut self, kind: &str) -> i64 {
        let index = self.marks.get(kind).copied().unwrap_or_else(|| {
            self.marks.insert(kind.to_owned(), self.kinds.len());
            self.kinds.push(kind.to_owned());
            self.kinds.len() - 1
        });
        i64::try_from(index).unwrap_or(i64::MAX)
    }

    pub(in crate::script) fn add(&mut self, place: u32, key: &Key, mark: i64) {
        let index = if let Key::Index(index) = key { Some(*index) } else { None };
        let run = self.run.take().filter(|run| run.place == place && Some(run.next_index) == index);
        let count_at = run.map_or(self.values.len() + 2, |run| run.count_at);
        if count_at > self.values.len() {
            self.values.extend([place.into(), key_value(key), Value::Null]);
        }
        self.values[count_at] = (self.values.len() - count_at).into();
        self.values.push(mark.into());
        self.run = index.map(|index| Run { place, next_index: index + 1, count_at });
    }

    /// Notes a key whose value is `undefined`, and which the JSON lacks.
    pub(in crate::script) fn add_absent(&mut self, place: u32, key: &Key, position: usize) {
        self.run = None;
        self.values.extend([place.into(), key_value(key), (-i64::try_from(position).unwrap_or(0)).into()]);
    }

    /// `length` is 0 unless the place is a list.
    pub(in crate::script) fn add_place(&mut self, parent: u32, key: &Key, length: u32) {
        self.places.extend([parent.into(), key_value(key), length.into()]);
    }

    /// Returns `None` for a plain state. A later release finds a class's new fields by comparing them with `fields`.
    pub(in crate::script) fn finish(self, fields: &ClassFields) -> Option<ScriptNotes> {
        let Self { kinds, places, values, are_needed, .. } = self;
        if values.is_empty() {
            return None;
        }
        let classes = kinds.iter().filter_map(|kind| fields.get_key_value(kind.split_once(' ')?.1));
        let mut json = json!({ "kinds": kinds, "fields": classes.collect::<BTreeMap<_, _>>() });
        json["places"] = Value::Array(places);
        json["values"] = Value::Array(values);
        Some(ScriptNotes { json, are_needed })
    }
}

fn key_value(key: &Key) -> Value {
    match key {
        Key::Index(index) => (*index).into(),
        Key::Name(name) => (*name).into(),
        Key::Text(text) => (**text).into(),
    }
}
