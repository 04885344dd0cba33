//! Refuses the edits of an exported state after which its notes would describe other values.
//!
//! An edit may change values, and add or remove keys: `revive.js` skips a note whose value is gone.

use serde::Deserialize;
use serde_json::{Value, json};

use super::notes::{ClassFields, Reference};

const BROKEN: &str = "saved.scriptNotes is not as it was exported";
const ADVICE: &str = "or remove saved.scriptNotes, which leaves plain data";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Notes {
    kinds: Vec<String>,
    places: Vec<Value>,
    values: Vec<Value>,
    #[serde(rename = "fields")]
    _fields: ClassFields,
}

struct Place<'a> {
    value: &'a Value,
    parent: usize,
    key: &'a Value,
    length: usize,
}

struct Places<'a>(Vec<Place<'a>>);

/// The error names the path of the edit.
pub(in crate::script) fn check(state: &str, notes: &Value) -> Result<(), String> {
    let notes = Notes::deserialize(notes).map_err(|error| format!("{BROKEN}: {error}"))?;
    // The state's own check reports a broken text.
    let holder = json!({ "state": serde_json::from_str::<Value>(state).unwrap_or_default() });
    let mut places = Places(vec![Place { value: &holder, parent: 0, key: &Value::Null, length: 0 }]);
    for place in notes.places.chunks(3) {
        let [parent, key, length] = place else { return Err(BROKEN.to_owned()) };
        let parent = number(parent)?;
        places.0.push(Place { value: places.child(parent, key)?, parent, key, length: number(length)? });
    }
    let mut rest = notes.values.as_slice();
    while let [place, key, count, after @ ..] = rest {
        let marks;
        (marks, rest) = after.split_at_checked(number(count).unwrap_or(0)).ok_or(BROKEN)?;
        for (step, mark) in (0..).zip(marks) {
            let key = key.as_u64().map_or_else(|| key.clone(), |index| index.saturating_add(step).into());
            places.check_value(number(place)?, &key, mark, &notes.kinds)?;
        }
    }
    if rest.is_empty() { Ok(()) } else { Err(BROKEN.to_owned()) }
}

impl<'a> Places<'a> {
    fn check_value(&self, place: usize, key: &Value, mark: &Value, kinds: &[String]) -> Result<(), String> {
        let value = self.child(place, key)?;
        let Some(Reference { place: first, is_repeated }) = mark.as_i64().and_then(Reference::of) else {
            let [keys, values] = ["keys", "values"].map(|list| value[list].as_array().map(Vec::len));
            let problem = match kinds.get(number(mark)?).ok_or(BROKEN)?.split(' ').next() {
                Some("Map") if values.is_none() || keys != values => "is a Map: give it as many keys as values",
                Some("Set") if values.is_none() => "is a Set: give it a list of values",
                _ => return Ok(()),
            };
            return if is_container(value) { Err(format!("{} {problem}", self.path(place, key))) } else { Ok(()) };
        };
        let first = self.0.get(first as usize).ok_or(BROKEN)?;
        if is_repeated && [value, first.value].iter().all(|value| is_container(value)) && value != first.value {
            let paths = format!("{} and {}", self.path(first.parent, first.key), self.path(place, key));
            return Err(format!("{paths} are one object: change both in the same way, {ADVICE}"));
        }
        Ok(())
    }

    /// Returns null for a value that is gone.
    fn child(&self, place: usize, key: &Value) -> Result<&'a Value, String> {
        let Place { value, parent, key: own_key, length } = *self.0.get(place).ok_or(BROKEN)?;
        match value.as_array() {
            Some(items) if items.len() != length => Err(format!(
                "{} has {} items instead of {length}, but the notes of their classes and references go by position: \
                 keep its length, {ADVICE}",
                self.path(parent, own_key),
                items.len(),
            )),
            Some(_) => Ok(number(key).map_or(&Value::Null, |index| &value[index])),
            None => Ok(key.as_str().map_or_else(|| &value[key.to_string()], |name| &value[name])),
        }
    }

    fn path(&self, mut place: usize, key: &Value) -> String {
        let mut keys = vec![key];
        while place > 0 {
            keys.push(self.0[place].key);
            place = self.0[place].parent;
        }
        let step = |key: &&Value| key.as_str().map_or_else(|| format!("[{key}]"), |name| format!(".{name:.64}"));
        keys.iter().rev().map(step).collect::<String>().trim_start_matches('.').to_owned()
    }
}

fn number(value: &Value) -> Result<usize, String> {
    usize::deserialize(value).map_err(|_| BROKEN.to_owned())
}

fn is_container(value: &Value) -> bool {
    value.is_object() || value.is_array()
}
