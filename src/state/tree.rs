//! A state as a client holds it. A clone shares everything that later patches leave unchanged.

use std::sync::Arc;

use serde_json::{Map, Number, Value};

/// The fields of an object, in the order of the server: compact patches name them by position.
pub(super) type Fields = Vec<(Arc<str>, Tree)>;

/// A JSON value that is cloned in constant time.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) enum Tree {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    Text(Arc<str>),
    List(Arc<Vec<Self>>),
    Object(Arc<Fields>),
}

impl Tree {
    /// Applies a merge patch (RFC 7396). Without `is_deep`, top-level fields are replaced instead of merged.
    pub(crate) fn merge(&mut self, patch: Value, is_deep: bool) {
        let Value::Object(mut patch) = patch else {
            *self = patch.into();
            return;
        };
        let change = |field: &mut Self, change: Value| {
            let is_kept = !change.is_null();
            if is_deep {
                field.merge(change, true);
            } else {
                *field = change.into();
            }
            is_kept
        };
        let mut shared = if let Self::Object(fields) = std::mem::take(self) { fields } else { Arc::default() };
        let fields = Arc::make_mut(&mut shared);
        fields.retain_mut(|(key, field)| patch.remove(&**key).is_none_or(|patch| change(field, patch)));
        for (key, patch) in patch {
            let mut field = Self::Null;
            if change(&mut field, patch) {
                fields.push((key.into(), field));
            }
        }
        *self = Self::Object(shared);
    }

    /// The paths of the values that match, such as `bats[2].x`, in the order of the tree.
    pub(crate) fn paths(&self, matches: &dyn Fn(&Self) -> bool) -> Vec<String> {
        let mut found = Vec::new();
        self.find("", matches, &mut found);
        found
    }

    fn find(&self, path: &str, matches: &dyn Fn(&Self) -> bool, found: &mut Vec<String>) {
        match self {
            Self::List(items) => {
                for (place, item) in items.iter().enumerate() {
                    item.find(&format!("{path}[{place}]"), matches, found);
                }
            }
            Self::Object(fields) => {
                let dot = if path.is_empty() { "" } else { "." };
                for (key, field) in &**fields {
                    field.find(&format!("{path}{dot}{key}"), matches, found);
                }
            }
            _ if matches(self) => found.push(path.to_owned()),
            _ => {}
        }
    }

    /// Sets the field at this path to null, which a merge patch cannot express.
    pub(crate) fn set_null(&mut self, path: &[String]) {
        let Some((name, rest)) = path.split_first() else {
            *self = Self::Null;
            return;
        };
        let Self::Object(fields) = self else { return };
        let fields = Arc::make_mut(fields);
        match fields.iter_mut().find(|(key, _)| **key == **name) {
            Some((_, field)) => field.set_null(rest),
            None if rest.is_empty() => fields.push((name.as_str().into(), Self::Null)),
            None => {}
        }
    }
}

impl From<Value> for Tree {
    fn from(value: Value) -> Self {
        let fields = |fields: Map<_, _>| fields.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(value),
            Value::Number(number) => Self::Number(number),
            Value::String(text) => Self::Text(text.into()),
            Value::Array(items) => Self::List(Arc::new(items.into_iter().map(Self::from).collect())),
            Value::Object(object) => Self::Object(Arc::new(fields(object))),
        }
    }
}
