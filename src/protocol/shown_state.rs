//! Rebuilds a player's view of a room's state from the full states and patches that the server sends.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::message::{BOTH, OWN, RESTORED, STATE};

/// One player's view of a room's state.
#[derive(Debug, Default)]
pub(crate) struct ShownState {
    /// The shared state.
    pub(crate) state: Value,
    /// The player's private state.
    pub(crate) own: Value,
    is_pair_announced: bool,
    /// A shared update that is buffered until the matching private update arrives.
    held: Option<(Value, StateUpdate)>,
}

/// The result of processing a room message.
#[derive(Debug, PartialEq)]
pub(crate) enum Taken {
    /// The types of the state messages that were applied just now.
    Applied(Vec<&'static str>),
    /// The data of a message that is not a state update.
    Other(Value),
}

/// How a state message changes the state.
#[derive(Debug)]
pub(crate) enum StateUpdate {
    Whole,
    /// A JSON merge patch. `nulls` lists the paths of the fields to set to null after merging.
    Patch {
        nulls: Vec<Vec<String>>,
    },
    /// Each top-level field in the message replaces the same field of the state.
    Fields,
}

impl StateUpdate {
    /// Reads the kind of update from the `whole`, `patch` and `nulls` fields of a `RoomMessage`.
    pub(crate) fn of(message: &Value) -> Self {
        if message["whole"] == true {
            Self::Whole
        } else if message["patch"] == true {
            let nulls = message.get("nulls").and_then(|nulls| Vec::deserialize(nulls).ok());
            Self::Patch { nulls: nulls.unwrap_or_default() }
        } else {
            Self::Fields
        }
    }
}

impl ShownState {
    /// Handles the server's `$both` and `$restored` notices.
    pub(crate) fn observe(&mut self, name: &str) {
        match name {
            BOTH => self.is_pair_announced = true,
            // Discard a half-received pair of updates. A full state follows.
            RESTORED => {
                self.is_pair_announced = false;
                self.held = None;
            }
            _ => {}
        }
    }

    /// Processes a room message. Paired shared and private updates are applied together.
    pub(crate) fn take_in(&mut self, message_type: &str, data: Value, update: StateUpdate) -> Taken {
        let Some(message_type) = [STATE, OWN].into_iter().find(|known| *known == message_type) else {
            return Taken::Other(data);
        };
        let mut applied = Vec::new();
        if let Some((data, update)) = self.held.take() {
            self.apply(STATE, data, update);
            applied.push(STATE);
        }
        if std::mem::take(&mut self.is_pair_announced) && message_type == STATE {
            self.held = Some((data, update));
        } else {
            self.apply(message_type, data, update);
            applied.push(message_type);
        }
        Taken::Applied(applied)
    }

    fn apply(&mut self, message_type: &str, data: Value, update: StateUpdate) {
        let shown = if message_type == OWN { &mut self.own } else { &mut self.state };
        match update {
            StateUpdate::Fields => merge(shown, data, false),
            StateUpdate::Patch { nulls } => {
                merge(shown, data, true);
                for path in nulls {
                    set_null(shown, path);
                }
            }
            StateUpdate::Whole => {
                *shown = data;
                if message_type == STATE {
                    // The server resends the private state next, if there is any.
                    self.own = Value::Null;
                }
            }
        }
    }

    /// Returns the full private state for `$own`, and the full shared state otherwise.
    pub(crate) fn whole(&self, message_type: &str) -> &Value {
        if message_type == OWN { &self.own } else { &self.state }
    }
}

fn set_null(value: &mut Value, mut path: Vec<String>) {
    let Some(field) = path.pop() else { return };
    if let Some(Value::Object(parent)) = path.iter().try_fold(value, |value, key| value.get_mut(key)) {
        parent.insert(field, Value::Null);
    }
}

/// Applies a merge patch (RFC 7396). Without `is_deep`, top-level fields are replaced instead of merged.
fn merge(value: &mut Value, patch: Value, is_deep: bool) {
    let Value::Object(patch) = patch else {
        *value = patch;
        return;
    };
    if !value.is_object() {
        *value = Value::Object(Map::new());
    }
    for (key, change) in patch {
        let Some(fields) = value.as_object_mut() else { return };
        if change.is_null() {
            fields.remove(&key);
        } else if is_deep {
            merge(fields.entry(key).or_insert(Value::Null), change, true);
        } else {
            fields.insert(key, change);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn patches_are_merged_and_a_full_state_replaces_the_view() {
        let mut shown = ShownState::default();
        assert_eq!(shown.take_in("hello", json!(1), StateUpdate::Fields), Taken::Other(json!(1)));
        for (message_type, data, is_whole) in [
            ("$state", json!({ "a": { "x": 1, "y": 2 }, "b": 3 }), true),
            ("$own", json!({ "hand": [7] }), true),
            ("$state", json!({ "a": { "x": null }, "c": 4 }), false),
        ] {
            let update = StateUpdate::of(&json!({ "whole": is_whole, "patch": !is_whole }));
            assert_eq!(shown.take_in(message_type, data, update), Taken::Applied(vec![message_type]));
        }
        assert_eq!(shown.state, json!({ "a": { "y": 2 }, "b": 3, "c": 4 }));
        assert_eq!(shown.own, json!({ "hand": [7] }));
        shown.take_in("$state", json!({ "a": { "z": 5 } }), StateUpdate::Fields);
        assert_eq!(shown.state, json!({ "a": { "z": 5 }, "b": 3, "c": 4 }));
        shown.take_in("$state", json!({ "a": {} }), StateUpdate::Whole);
        assert_eq!((shown.state, shown.own), (json!({ "a": {} }), Value::Null));
    }
}
