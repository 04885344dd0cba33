//! Refuses an edit that moves an object away from the note of its class, which goes by position.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::Value;

type Path = Vec<String>;
/// The kind of each noted value.
pub(super) type Kinds<'a> = BTreeMap<Path, &'a str>;

struct Edit<'a> {
    kinds: Kinds<'a>,
    /// The former JSON of the noted objects that have changed, with their paths.
    changed: HashMap<String, Vec<Path>>,
}

pub(super) fn check(before: &Value, after: &Value, mut kinds: Kinds<'_>) -> Result<(), String> {
    kinds.retain(|path, _| is_container(at(before, path)));
    let mut changed: HashMap<_, Vec<_>> = HashMap::new();
    for path in kinds.keys().filter(|path| at(before, path) != at(after, path)) {
        changed.entry(at(before, path).to_string()).or_default().push(path.clone());
    }
    if changed.is_empty() { Ok(()) } else { Edit { kinds, changed }.compare(before, after, &Path::new()) }
}

impl Edit<'_> {
    fn compare(&self, before: &Value, after: &Value, path: &Path) -> Result<(), String> {
        if !is_container(after) {
            return Ok(());
        }
        if let Some(sources) = self.changed.get(&after.to_string()).filter(|_| !keys(after).is_empty())
            && let Some(from) = sources.first()
            && sources.iter().all(|source| self.kinds.get(source) != self.kinds.get(path))
        {
            return Err(format!(
                "{} has moved to {}, where it would lose its class: put it back",
                shown(from),
                shown(path)
            ));
        }
        let all: BTreeSet<_> = keys(before).into_iter().chain(keys(after)).collect();
        let parts = all
            .iter()
            .map(|key| (child(before, key), child(after, key), [&path[..], std::slice::from_ref(key)].concat()));
        let parts: Vec<_> = parts.filter(|(before, after, _)| before != after).collect();
        parts.iter().try_for_each(|(before, after, path)| self.compare(before, after, path))?;
        // An object that was moved and also changed cannot be recognised.
        let suspects = if after.is_array() {
            parts
                .windows(2)
                .map(|pair| (&pair[0].2, &pair[1].2))
                .find(|(one, other)| !self.below(one).eq(self.below(other)))
        } else {
            let gone = parts.iter().find(|(_, after, path)| after.is_null() && self.below(path).next().is_some());
            let new = parts.iter().find(|(before, after, _)| before.is_null() && is_container(after));
            gone.zip(new).map(|(gone, new)| (&gone.2, &new.2))
        };
        suspects.map_or(Ok(()), |(one, other)| {
            Err(format!(
                "{} and {} have both changed, and would not keep their classes in a move: change one in each import",
                shown(one),
                shown(other)
            ))
        })
    }

    /// The kinds of a value and of its parts.
    fn below<'s>(&'s self, path: &'s Path) -> impl Iterator<Item = (&'s [String], &'s str)> {
        self.kinds.range(path.clone()..).map_while(|(other, kind)| Some((other.strip_prefix(path.as_slice())?, *kind)))
    }
}

pub(super) fn is_container(value: &Value) -> bool {
    value.is_object() || value.is_array()
}

fn keys(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => (0..items.len()).map(|index| index.to_string()).collect(),
        Value::Object(fields) => fields.keys().cloned().collect(),
        _ => Vec::new(),
    }
}

/// Null if there is none.
fn child<'a>(value: &'a Value, key: &str) -> &'a Value {
    key.parse::<usize>().ok().filter(|_| value.is_array()).map_or_else(|| &value[key], |index| &value[index])
}

fn at<'a>(root: &'a Value, path: &Path) -> &'a Value {
    path.iter().fold(root, |value, key| child(value, key))
}

fn shown(path: &Path) -> String {
    path.iter().map(|key| format!("{key:.64}")).collect::<Vec<_>>().join(".")
}
