//! What a script defines.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

use super::hook::Hook;

/// The result of `outline` in `host.js`. The node's configuration checks its names and kinds.
#[derive(Debug, Deserialize)]
pub(crate) struct Outline {
    /// The keys of the default export.
    pub(crate) parts: BTreeMap<String, Kind>,
    pub(crate) inputs: BTreeMap<String, Kind>,
    pub(crate) settings: BTreeMap<String, Value>,
    /// The top-level names of what `state()` returns.
    pub(crate) fields: BTreeSet<String>,
    /// The keys of `classes` whose instances are saved by their fields.
    pub(super) classes: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Function,
    /// An async function or a generator.
    Async,
    /// A plain object.
    Object,
    Other,
}

impl Outline {
    pub(crate) fn has(&self, hook: Hook) -> bool {
        self.parts.contains_key(hook.name())
    }
}
