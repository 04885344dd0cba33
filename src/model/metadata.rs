//! Free-form attributes of servers and rooms.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _, ser::Error as _};
use serde_json::Value;

use super::numbers::is_equivalent;

use crate::util::gather::Gather;

/// A JSON object of a server's or a room's attributes, in key order. Cheap to clone.
///
/// Binary encodings contain it as JSON text, since a [`Value`] cannot be decoded from them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Metadata(Option<Arc<BTreeMap<String, Value>>>);

static NO_ENTRIES: BTreeMap<String, Value> = BTreeMap::new();

impl Metadata {
    /// Metadata without attributes.
    pub const EMPTY: Self = Self(None);

    /// Returns all attributes, by key.
    pub fn entries(&self) -> &BTreeMap<String, Value> {
        self.0.as_deref().unwrap_or(&NO_ENTRIES)
    }

    fn of(entries: BTreeMap<String, Value>) -> Self {
        // Always store an empty map as `None`, so that the derived `PartialEq` is correct.
        Self((!entries.is_empty()).then(|| Arc::new(entries)))
    }

    /// Returns a copy with one attribute set, or removed if `value` is `None`.
    pub(crate) fn with(&self, key: &str, value: Option<Value>) -> Self {
        let mut entries = self.entries().clone();
        _ = match value {
            Some(value) => entries.insert(key.to_owned(), value),
            None => entries.remove(key),
        };
        Self::of(entries)
    }

    /// Returns a copy with the attributes of `other` added. `other` wins on conflicts.
    pub(crate) fn merged(&self, other: &Self) -> Self {
        let mut entries = self.entries().clone();
        entries.extend(other.entries().clone());
        Self::of(entries)
    }

    /// Returns the value of an attribute.
    pub fn value(&self, key: &str) -> Option<&Value> {
        self.entries().get(key)
    }

    /// Whether there are no attributes.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Whether `self` has every attribute of `wanted`, with an equal value. `3` and `3.0` are equal.
    pub fn contains_all(&self, wanted: &Self) -> bool {
        wanted.entries().iter().all(|(key, value)| self.value(key).is_some_and(|own| is_equivalent(own, value)))
    }

    /// Like `contains_all`, but `3` and `3.0` differ, as in older registry formats.
    pub(crate) fn contains_all_verbatim(&self, wanted: &Self) -> bool {
        wanted.entries().iter().all(|(key, value)| self.value(key) == Some(value))
    }
}

impl<K: Into<String>, V: Into<Value>> FromIterator<(K, V)> for Metadata {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        Self::of(pairs.into_iter().map(|(k, v)| (k.into(), v.into())).gather())
    }
}

impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            self.entries().serialize(serializer)
        } else if self.is_empty() {
            serializer.serialize_str("")
        } else {
            serializer.serialize_str(&serde_json::to_string(self.entries()).map_err(S::Error::custom)?)
        }
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return BTreeMap::deserialize(deserializer).map(Self::of);
        }
        let text = String::deserialize(deserializer)?;
        if text.is_empty() {
            return Ok(Self::default());
        }
        serde_json::from_str(&text).map(Self::of).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    /// If encoding changed a float, a node that loaded metadata from disk would match different rooms than its peers.
    #[test]
    fn floats_round_trip_through_the_codec() {
        let metadata: Metadata = [("x", 1.711_120_617_162_978e41), ("y", 0.1), ("z", f64::MAX)].into_iter().collect();
        let again = codec::decode::<Metadata>(&codec::encode(&metadata).expect("plain data")).expect("its own form");
        assert_eq!(again, metadata);
    }
}
