//! One space of keys, and the limits of the JSON that players store and send.

use std::{collections::BTreeMap, io};

use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

/// Size limit of the name of a key or an event.
const NAME_BYTES_MAX: usize = 64;
const DEPTH_MAX: usize = 16;
/// A limit in bytes allows one value for this many. A parsed value takes far more memory and time than its text.
const BYTES_PER_VALUE: usize = 8;

/// Keys with their values. In a write, null deletes a key; in an expectation, it stands for a missing one.
pub(super) type Entries = BTreeMap<String, Value>;

#[derive(Debug, Default, Deserialize)]
#[serde(from = "Entries")]
pub(super) struct Keys {
    entries: Entries,
    size: Size,
}

/// A write that [`Keys::check`] has accepted.
pub(super) struct Checked {
    changes: Entries,
    size: Size,
    /// The size of the written keys and values.
    pub(super) bytes: usize,
}

#[derive(Debug, Default, Clone, Copy)]
struct Size {
    /// The length as JSON text.
    bytes: usize,
    values: usize,
}

impl Keys {
    /// Checks a write against the limit. One that does not grow the space passes, since a limit may have been lowered.
    pub(super) fn check(&self, changes: Entries, bytes_max: usize) -> Result<Checked, String> {
        let mut size = self.size;
        let mut bytes = 0;
        for (key, value) in &changes {
            check_name(key)?;
            check_depth(value)?;
            let added = Size::of_entry(key, value);
            let freed = Size::of_entry(key, self.value(key));
            size.bytes = size.bytes + added.bytes - freed.bytes;
            size.values = size.values + added.values - freed.values;
            bytes += added.bytes;
        }
        if size.bytes > self.size.bytes || size.values > self.size.values {
            size.check(bytes_max)?;
        }
        Ok(Checked { changes, size, bytes })
    }

    pub(super) fn write(&mut self, Checked { changes, size, .. }: Checked) {
        self.size = size;
        for (key, value) in changes {
            if value.is_null() {
                self.entries.remove(&key);
            } else {
                self.entries.insert(key, value);
            }
        }
    }

    pub(super) fn has(&self, expected: &Entries) -> bool {
        expected.iter().all(|(key, value)| is_same(self.value(key), value))
    }

    pub(super) fn into_entries(self) -> Entries {
        self.entries
    }

    fn value(&self, key: &str) -> &Value {
        self.entries.get(key).unwrap_or(&Value::Null)
    }
}

impl From<Entries> for Keys {
    fn from(entries: Entries) -> Self {
        let sizes = entries.iter().map(|(key, value)| Size::of_entry(key, value));
        let add = |sum: Size, size: Size| Size { bytes: sum.bytes + size.bytes, values: sum.values + size.values };
        Self { size: sizes.fold(Size::default(), add), entries }
    }
}

impl Serialize for Keys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.entries.serialize(serializer)
    }
}

impl Size {
    fn of(value: &Value) -> Self {
        Self { bytes: json_bytes(value), values: count_values(value) }
    }

    /// Includes the key, a colon and a comma.
    fn of_entry(key: &str, value: &Value) -> Self {
        if value.is_null() {
            return Self::default();
        }
        let size = Self::of(value);
        Self { bytes: json_bytes(key) + size.bytes + 2, ..size }
    }

    fn check(self, bytes_max: usize) -> Result<(), String> {
        let Self { bytes, values } = self;
        let values_max = bytes_max / BYTES_PER_VALUE;
        if bytes > bytes_max {
            return Err(format!("{bytes} bytes of JSON are too many, the limit is {bytes_max}"));
        }
        if values > values_max {
            return Err(format!("{values} values are too many, the limit is {values_max}"));
        }
        Ok(())
    }
}

/// Checks a value that is in no space, such as the data of an event. Returns its size in bytes.
pub(super) fn check_value(value: &Value, bytes_max: usize) -> Result<usize, String> {
    check_depth(value)?;
    let size = Size::of(value);
    size.check(bytes_max).map(|()| size.bytes)
}

pub(super) fn check_name(name: &str) -> Result<(), String> {
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Err(format!("a name has 1 to {NAME_BYTES_MAX} bytes, not {}", name.len()));
    }
    if name.starts_with('$') {
        return Err(format!("the name {name:?} begins with $, which is reserved for the server"));
    }
    Ok(())
}

fn check_depth(value: &Value) -> Result<(), String> {
    if depth(value) > DEPTH_MAX { Err(format!("a value may be {DEPTH_MAX} levels deep at most")) } else { Ok(()) }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

fn count_values(value: &Value) -> usize {
    1 + match value {
        Value::Array(items) => items.iter().map(count_values).sum(),
        Value::Object(fields) => fields.values().map(count_values).sum(),
        _ => 0,
    }
}

/// Like `==`, but `3` equals `3.0`: JavaScript cannot tell them apart.
fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) if one.is_f64() || other.is_f64() => one.as_f64() == other.as_f64(),
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_same(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            one.len() == other.len()
                && one.iter().all(|(key, one)| other.get(key).is_some_and(|other| is_same(one, other)))
        }
        _ => one == other,
    }
}

fn json_bytes(value: &(impl Serialize + ?Sized)) -> usize {
    struct Counter(usize);

    impl io::Write for Counter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    let mut counter = Counter(0);
    // Texts and `Value`s always serialize.
    let _ = serde_json::to_writer(&mut counter, value);
    counter.0
}
