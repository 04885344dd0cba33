//! Encodes states and patches as JSON.
//!
//! A patch is a merge patch (RFC 7396), in which null removes a field. Fields that become null are therefore listed
//! separately.

use std::io::{self, Write as _};

use serde_json::ser::{CompactFormatter, Formatter};

use super::{
    changes::{Both, Change},
    tape::{DOUBLE, INT, LARGE, Node, Number, SINGLE, TENTHS, Tape},
};

/// A merge patch as JSON text.
#[derive(Debug)]
pub(crate) struct Patch {
    pub(crate) data: String,
    /// The key paths of the fields that this patch sets to null, as a JSON array. Any other null field in `data` means
    /// that the field is removed.
    pub(crate) nulls: Option<String>,
}

/// Whether null fields of objects are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NullFields {
    Keep,
    Skip,
}

impl Tape {
    /// The whole value as JSON text. Fields that are null are left out.
    pub fn to_json(&self) -> String {
        self.json(NullFields::Skip)
    }

    /// Returns the merge patch from `old` to this value, or `None` if nothing has changed.
    pub fn json_changes(&self, old: &Self) -> Option<String> {
        self.json_patch(old, NullFields::Skip).map(|patch| patch.data)
    }

    pub(crate) fn json(&self, fields: NullFields) -> String {
        let mut text = Vec::new();
        self.append_json(0, &mut text, fields);
        into_text(text)
    }

    pub(crate) fn json_patch(&self, old: &Self, fields: NullFields) -> Option<Patch> {
        let mut text = Vec::new();
        let mut nulls = Nulls { fields, path: Vec::new(), text: Vec::new() };
        let is_changed = append_changes(Both::new(old, self), 0, 0, &mut text, &mut nulls);
        is_changed.then(|| Patch { data: into_text(text), nulls: nulls.into_json() })
    }

    fn append_json(&self, at: usize, text: &mut Vec<u8>, fields: NullFields) {
        match self.node(at) {
            Node::Null => text.extend_from_slice(b"null"),
            Node::Bool(value) => text.extend_from_slice(if value { b"true" } else { b"false" }),
            Node::Number(number) => {
                // Writing to a `Vec` cannot fail.
                let _ = number.write(text);
            }
            Node::Text { .. } | Node::Name(_) => append_text(self.text(at), text),
            Node::List { .. } => {
                text.push(b'[');
                let mut item = at + 1;
                while item < self.after(at) {
                    self.append_json(item, text, fields);
                    text.push(b',');
                    item = self.after(item);
                }
                close(b']', text);
            }
            Node::Object { .. } => {
                text.push(b'{');
                let mut key = at + 1;
                while key < self.after(at) {
                    if fields == NullFields::Keep || !matches!(self.node(key + 1), Node::Null) {
                        self.append_key(key, text);
                        self.append_json(key + 1, text, fields);
                        text.push(b',');
                    }
                    key = self.after(key + 1);
                }
                close(b'}', text);
            }
        }
    }

    fn append_key(&self, at: usize, text: &mut Vec<u8>) {
        append_text(self.text(at), text);
        text.push(b':');
    }
}

/// Collects the paths of fields that become null, for [`Patch::nulls`].
struct Nulls {
    fields: NullFields,
    /// The keys that lead to the current value, as positions on the new tape.
    path: Vec<usize>,
    text: Vec<u8>,
}

impl Nulls {
    /// Records the null fields of a new value. Skips lists, which a merge patch replaces verbatim.
    fn collect(&mut self, tape: &Tape, at: usize) {
        match tape.node(at) {
            Node::Null if !self.path.is_empty() => {
                self.text.extend_from_slice(if self.text.is_empty() { b"[[" } else { b",[" });
                for key in &self.path {
                    append_text(tape.text(*key), &mut self.text);
                    self.text.push(b',');
                }
                close(b']', &mut self.text);
            }
            Node::Object { .. } => {
                let mut key = at + 1;
                while key < tape.after(at) {
                    self.path.push(key);
                    self.collect(tape, key + 1);
                    self.path.pop();
                    key = tape.after(key + 1);
                }
            }
            _ => {}
        }
    }

    fn into_json(self) -> Option<String> {
        (!self.text.is_empty()).then(|| into_text(self.text) + "]")
    }
}

/// Appends the patch from the old value to the new one. Appends nothing and returns `false` if they are equal.
fn append_changes(both: Both<'_>, old_at: usize, new_at: usize, text: &mut Vec<u8>, nulls: &mut Nulls) -> bool {
    let Both { old, new, .. } = both;
    if !matches!((old.node(old_at), new.node(new_at)), (Node::Object { .. }, Node::Object { .. })) {
        let is_changed = !old.is_same_at(old_at, new, new_at);
        if is_changed {
            new.append_json(new_at, text, nulls.fields);
            nulls.collect(new, new_at);
        }
        return is_changed;
    }
    let start = text.len();
    // The indexes of removed values on the old tape.
    let mut removed: Vec<usize> = Vec::new();
    text.push(b'{');
    both.pairs(&both.children(old_at, new_at), new.node(new_at).count(), |change| {
        let (before, now) = match change {
            Change::Unchanged => return,
            Change::Removed { old: before } => return removed.push(before),
            Change::Kept { old: before, new: now } => (Some(before), now),
            Change::Added { new: now } => {
                // A key reported as added may just have moved, so look for it among the removed keys.
                let place = removed.iter().position(|before| old.text(before - 1) == new.text(now - 1));
                (place.map(|place| removed.swap_remove(place)), now)
            }
        };
        let start = text.len();
        new.append_key(now - 1, text);
        nulls.path.push(now - 1);
        let is_changed = if let Some(before) = before {
            append_changes(both, before, now, text, nulls)
        } else {
            new.append_json(now, text, nulls.fields);
            nulls.collect(new, now);
            true
        };
        nulls.path.pop();
        if is_changed { text.push(b',') } else { text.truncate(start) }
    });
    for before in removed {
        append_text(old.text(before - 1), text);
        text.extend_from_slice(b":null,");
    }
    let is_changed = text.len() > start + 1;
    if is_changed {
        close(b'}', text);
    } else {
        text.truncate(start);
    }
    is_changed
}

/// Appends the closing bracket, replacing any trailing comma.
fn close(mark: u8, text: &mut Vec<u8>) {
    if text.last() == Some(&b',') {
        text.pop();
    }
    text.push(mark);
}

fn append_text(value: &[u8], text: &mut Vec<u8>) {
    // Strings on a tape are valid UTF-8, and writing to a `Vec` cannot fail.
    let _ = serde_json::to_writer(text, &String::from_utf8_lossy(value));
}

impl Number {
    /// Writes the number as JSON.
    pub(super) fn write(self, text: &mut Vec<u8>) -> io::Result<()> {
        #[expect(clippy::cast_precision_loss, reason = "rounded numbers are below 10 to the 15th")]
        let rounded = |per_one: f64| self.unfolded() as f64 / per_one;
        match self.kind {
            // Several times as fast as `write!`, and each integer key of a map takes this path.
            INT => CompactFormatter.write_i64(text, self.unfolded()),
            SINGLE => write!(text, "{}", self.as_single()),
            DOUBLE => write!(text, "{}", self.as_double()),
            LARGE => write!(text, "{}", self.bits),
            TENTHS => write!(text, "{}", rounded(10.0)),
            _ => write!(text, "{}", rounded(100.0)),
        }
    }
}

fn into_text(text: Vec<u8>) -> String {
    // Only valid UTF-8 was appended.
    String::from_utf8(text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// An object with an arbitrary key order, like a hash map.
    struct Ordered([(&'static str, Value); 2]);

    impl serde::Serialize for Ordered {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
        }
    }

    fn tape(value: &Value) -> Tape {
        let mut tape = Tape::default();
        tape.write(value).expect("JSON");
        tape
    }

    #[test]
    fn large_integers_are_exact_as_keys_and_values() {
        let large = std::collections::BTreeMap::from([(u64::MAX, u64::MAX - 1), (7, 1 << 63)]);
        let mut tape = Tape::default();
        tape.write(&large).expect("JSON");
        assert_eq!(serde_json::from_str::<Value>(&tape.to_json()).unwrap(), serde_json::to_value(&large).unwrap());
    }

    #[test]
    fn json_changes_returns_a_merge_patch() {
        let changes = |old: Value, new: Value| tape(&new).json_changes(&tape(&old));
        let old = json!({ "a": 1, "b": { "x": [1, 2], "y": "old" }, "gone": true, "none": null });
        let new = json!({ "a": 1, "b": { "x": [1], "y": "old" }, "new": 2.5, "none": null });
        assert_eq!(changes(old.clone(), new).as_deref(), Some(r#"{"b":{"x":[1]},"new":2.5,"gone":null}"#));
        assert_eq!(changes(old.clone(), old.clone()), None);
        assert_eq!(changes(old, json!(7)).as_deref(), Some("7"));
        let ordered = |order: [&'static str; 2], value: Value| {
            let mut tape = Tape::default();
            tape.write(&Ordered(order.map(|key| (key, value.clone())))).expect("JSON");
            tape
        };
        let before = ordered(["a", "b"], json!({ "x": 1, "y": 1 }));
        let moved = ordered(["b", "a"], json!({ "x": 1 })).json_changes(&before);
        assert_eq!(moved.as_deref(), Some(r#"{"b":{"y":null},"a":{"y":null}}"#), "nothing is left of the old ones");
        assert_eq!(changes(json!({ "a": 1 }), json!({})).as_deref(), Some(r#"{"a":null}"#));
        assert_eq!(changes(json!({}), json!({ "a": { "b": null } })).as_deref(), Some(r#"{"a":{}}"#));
    }
}
