//! Gives a `Value`, which sorts the keys of its objects, the order of the JSON text that it came from.
//!
//! The order of a map such as `IndexMap` is part of a game's state.

mod in_order;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{LazyLock, OnceLock},
};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error as _, MapAccess, SeqAccess, Visitor},
};
use serde_json::{Value, json, value::RawValue};

pub(crate) use self::in_order::InOrder;

/// False if any crate in the program enables `preserve_order`.
static VALUE_SORTS_KEYS: LazyLock<bool> =
    LazyLock::new(|| json!({ "b": 0, "a": 0 }).to_string().starts_with(r#"{"a""#));

/// The order of the keys in each object of a JSON text. Not exported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum KeyOrder {
    /// Keys stay as the `Value` has them.
    #[default]
    Unknown,
    /// The order within each item.
    List(Vec<Self>),
    /// The position of each key, and the order within its value.
    Object(BTreeMap<String, (usize, Self)>),
    /// A JSON text, and its order once that is needed. Most inputs of players never need it.
    Lazy(Box<(Box<str>, OnceLock<Self>)>),
}

impl KeyOrder {
    pub(crate) fn of(text: &[u8]) -> Self {
        VALUE_SORTS_KEYS.then(|| serde_json::from_slice(text).ok()).flatten().unwrap_or(Self::Unknown)
    }

    /// Like [`of`](Self::of), but reads the text only on demand.
    pub(crate) fn lazy(text: Box<str>) -> Self {
        Self::Lazy(Box::new((text, OnceLock::new())))
    }

    /// The text of a [lazy](Self::lazy) order.
    pub(crate) fn text(&self) -> Option<&str> {
        if let Self::Lazy(lazy) = self { Some(&lazy.0) } else { None }
    }

    fn resolved(&self) -> &Self {
        if let Self::Lazy(lazy) = self { lazy.1.get_or_init(|| Self::of(lazy.0.as_bytes())) } else { self }
    }

    fn into_resolved(self) -> Self {
        if let Some(text) = self.text() { Self::of(text.as_bytes()) } else { self }
    }

    /// Returns the order within the value of `key`; `None` if there is none to keep.
    pub(crate) fn within(&self, key: &str) -> Option<&Self> {
        self.member(key).map(|(_, order)| order).filter(|order| !matches!(order, Self::Unknown))
    }

    /// Like [`within`](Self::within), for the item of a list.
    pub(crate) fn into_item(self, index: usize) -> Self {
        let Self::List(items) = self.into_resolved() else { return Self::Unknown };
        items.into_iter().nth(index).unwrap_or_default()
    }

    /// Like [`within`](Self::within), but gives up the rest.
    pub(crate) fn into_member(self, key: &str) -> Self {
        let Self::Object(mut members) = self.into_resolved() else { return Self::Unknown };
        members.remove(key).map_or_default(|(_, order)| order)
    }

    /// Whether `value` has an object with several keys, so that their order could be lost.
    pub(crate) fn matters_for(value: &Value) -> bool {
        match value {
            Value::Array(items) => items.iter().any(Self::matters_for),
            Value::Object(members) => members.len() > 1 || members.values().any(Self::matters_for),
            _ => false,
        }
    }

    /// Returns `value` with this order, to be written or read.
    pub(crate) fn apply<'a>(&'a self, value: &'a Value) -> InOrder<'a> {
        InOrder::new(value, self)
    }

    /// Writes `value` as JSON. Keys that the text did not have at the same path come last.
    pub(crate) fn write(&self, value: &Value) -> serde_json::Result<String> {
        serde_json::to_string(&self.apply(value))
    }

    /// Deserializes `value`, with its keys in the same order as [`write`](Self::write) gives them.
    pub(crate) fn read<T: DeserializeOwned>(&self, value: &Value) -> serde_json::Result<T> {
        T::deserialize(self.apply(value))
    }

    fn member(&self, key: &str) -> Option<&(usize, Self)> {
        if let Self::Object(members) = self.resolved() { members.get(key) } else { None }
    }
}

impl<'de> Deserialize<'de> for KeyOrder {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OrderVisitor)
    }
}

/// A JSON value that is written with the order of keys that it was read with.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ordered {
    pub(crate) value: Value,
    pub(crate) order: KeyOrder,
}

impl Ordered {
    pub(crate) fn in_order(&self) -> InOrder<'_> {
        self.order.apply(&self.value)
    }
}

impl From<Value> for Ordered {
    fn from(value: Value) -> Self {
        Self { value, order: KeyOrder::Unknown }
    }
}

impl Serialize for Ordered {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.in_order().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Ordered {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let value = serde_json::from_str(text.get()).map_err(D::Error::custom)?;
        Ok(Self { value, order: KeyOrder::of(text.get().as_bytes()) })
    }
}

struct OrderVisitor;

macro_rules! without_keys {
    ($($method:ident($($kind:ty)?)),*) => { $(
        fn $method<E>(self $(, _: $kind)?) -> Result<KeyOrder, E> {
            Ok(KeyOrder::Unknown)
        }
    )* };
}

impl<'de> Visitor<'de> for OrderVisitor {
    type Value = KeyOrder;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    without_keys!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str));

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<KeyOrder, A::Error> {
        let items: Vec<_> = std::iter::from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>()?;
        Ok(if items.iter().all(|item| *item == KeyOrder::Unknown) { KeyOrder::Unknown } else { KeyOrder::List(items) })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<KeyOrder, A::Error> {
        let mut members = BTreeMap::new();
        while let Some((key, order)) = map.next_entry()? {
            // As in JavaScript, a repeated key keeps its first place.
            let position = members.get(&key).map_or(members.len(), |(position, _)| *position);
            members.insert(key, (position, order));
        }
        Ok(KeyOrder::Object(members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_value_keeps_the_order_of_the_keys_that_stay() {
        let order = KeyOrder::of(br#"{"z":[{"y":1,"x":2}],"gone":0,"b":{"d":0,"c":0}}"#);
        let value = json!({ "z": [{ "y": 1, "x": 2 }, { "y": 1, "x": 2 }], "b": 7, "a": null });
        assert_eq!(order.write(&value).unwrap(), r#"{"z":[{"y":1,"x":2},{"x":2,"y":1}],"b":7,"a":null}"#);
    }

    #[test]
    fn lazy_order_is_read_only_for_what_can_show_it() {
        #[derive(Deserialize)]
        struct Move {
            y: Value,
            x: u8,
        }
        for (text, is_needed) in [(r#"{"y":[1],"x":2}"#, false), (r#"{"y":{"b":0,"a":0},"x":2}"#, true)] {
            let value: Value = serde_json::from_str(text).unwrap();
            let order = KeyOrder::lazy(text.into());
            let Move { y, x } = order.read(&value).unwrap();
            assert_eq!(json!({ "y": y, "x": x }), value);
            assert_eq!(matches!(&order, KeyOrder::Lazy(lazy) if lazy.1.get().is_some()), is_needed, "{text}");
            assert_eq!(order.write(&value).unwrap(), text);
            assert_eq!(order.into_member("y"), KeyOrder::of(text.as_bytes()).into_member("y"));
        }
    }
}
