//! Finds the fields that a type ignores when it is deserialized.

use serde::{Deserialize, Deserializer};
use serde_ignored::Path;

/// Returns paths such as `players.xp`, without indices. serde does not report fields inside `flatten`, or inside tagged
/// or untagged enums.
pub(crate) fn ignored_fields<'de, T: Deserialize<'de>>(input: impl Deserializer<'de>) -> Vec<String> {
    let mut fields = Vec::new();
    // The caller has already read the input, and so knows of any error.
    let _ = serde_ignored::deserialize::<_, _, T>(input, |path| fields.push(keys(&path).join(".")));
    fields.sort_unstable();
    fields.dedup();
    fields
}

fn keys<'a>(path: &'a Path<'_>) -> Vec<&'a str> {
    match path {
        Path::Root => Vec::new(),
        Path::Map { parent, key } => [keys(parent), vec![key]].concat(),
        Path::Seq { parent, .. }
        | Path::Some { parent }
        | Path::NewtypeStruct { parent }
        | Path::NewtypeVariant { parent } => keys(parent),
    }
}
