//! Writes the class of each instance into an exported script's state, so that an import sees where an edit has moved it.
//!
//! A restore takes classes from the notes beside the state, which go by position: see `script/objects/notes.rs`.

use std::collections::HashMap;

use serde_json::Value;

use crate::util::key_order::KeyOrder;

/// The kind of each noted value, by its JSON pointer in the state.
type Kinds<'a> = HashMap<String, &'a str>;

/// Returns the key of the marks, which the state has nowhere else. `None` unless `saved` has instances of a script.
pub(super) fn add(saved: &mut Value) -> Option<String> {
    let text = saved["state"]["json"].as_str()?;
    let mut kinds = kinds(&saved["scriptNotes"])?;
    kinds.retain(|_, kind| matches!(kind.split(' ').next(), Some("instance" | "Map" | "Set")));
    if kinds.is_empty() {
        return None;
    }
    let key = (1..=text.len()).map(|count| format!("{}class", "$".repeat(count))).find(|key| !text.contains(key))?;
    let mut state: Value = serde_json::from_str(text).ok()?;
    for (pointer, kind) in kinds {
        if let Some(Value::Object(fields)) = state.pointer_mut(&pointer) {
            fields.insert(key.clone(), class_of(kind).into());
        }
    }
    saved["state"]["json"] = KeyOrder::of(text.as_bytes()).write(&state).ok()?.into();
    Some(key)
}

/// Removes the marks. Fails for one that is not where the notes have its class.
pub(super) fn remove(saved: &mut Value, key: &str) -> Result<(), String> {
    // The game's own check reports a broken text, or broken notes.
    let Some(text) = saved["state"]["json"].as_str() else { return Ok(()) };
    let Ok(mut state) = serde_json::from_str(text) else { return Ok(()) };
    remove_within(&mut state, "", key, kinds(&saved["scriptNotes"]).as_ref())?;
    saved["state"]["json"] = KeyOrder::of(text.as_bytes()).write(&state).map_err(|error| error.to_string())?.into();
    Ok(())
}

fn remove_within(value: &mut Value, pointer: &str, key: &str, kinds: Option<&Kinds<'_>>) -> Result<(), String> {
    let parts: Vec<(Value, _)> = match value {
        Value::Array(items) => items.iter_mut().enumerate().map(|(index, item)| (index.into(), item)).collect(),
        Value::Object(fields) => {
            if let Some((class, kinds)) = fields.remove(key).zip(kinds)
                && class.as_str() != kinds.get(pointer).copied().map(class_of)
            {
                return Err(format!(
                    "state{} would no longer be a {class}, because classes go by position: leave each instance in its place, \
                     or remove saved.scriptNotes, which leaves plain data",
                    pointer.replace('/', ".")
                ));
            }
            fields.iter_mut().map(|(name, field)| (name.as_str().into(), field)).collect()
        }
        _ => Vec::new(),
    };
    parts.into_iter().try_for_each(|(name, part)| remove_within(part, &child(pointer, &name), key, kinds))
}

fn kinds(notes: &Value) -> Option<Kinds<'_>> {
    let number = |value: &Value| usize::try_from(value.as_u64()?).ok();
    // Place 0 holds the state, whose own pointer is empty.
    let mut places = vec![String::new()];
    let pointer = |places: &[String], place: usize, key: &Value| {
        if place == 0 { Some(String::new()) } else { Some(child(places.get(place)?, key)) }
    };
    for [parent, key, _] in notes["places"].as_array()?.as_chunks().0 {
        places.push(pointer(&places, number(parent)?, key)?);
    }
    let mut kinds = Kinds::new();
    let mut rest = notes["values"].as_array()?.as_slice();
    while let [place, key, count, after @ ..] = rest {
        let marks;
        (marks, rest) = after.split_at_checked(number(count).unwrap_or(0))?;
        for (step, mark) in (0..).zip(marks) {
            let key = key.as_u64().map_or_else(|| key.clone(), |index| index.saturating_add(step).into());
            if let Some(kind) = number(mark).and_then(|mark| notes["kinds"][mark].as_str()) {
                kinds.insert(pointer(&places, number(place)?, &key)?, kind);
            }
        }
    }
    Some(kinds)
}

fn child(pointer: &str, key: &Value) -> String {
    let name = key.as_str().map_or_else(|| key.to_string(), |name| name.replace('~', "~0").replace('/', "~1"));
    format!("{pointer}/{name}")
}

fn class_of(kind: &str) -> &str {
    kind.split_once(' ').map_or(kind, |(_, class)| class)
}
