//! The marks that are written only for servers of 0.1.11, which otherwise take this server for an older one.
//!
//! Nothing here reads them, so they can go once 0.1.11 no longer runs beside a release. On Redis, `servers.lua` writes
//! two more: see `CALLED_MARK` there.

use serde_json::Value;

use super::server_keys::{PARTNER, RELAY};
use crate::model::Metadata;

/// The `version` in the messages of a queue.
#[cfg(feature = "gateway")]
pub(crate) const QUEUE_VERSION: u32 = 1;

/// Adds the marks to a server's metadata.
pub(crate) fn with_marks(metadata: &Metadata) -> Metadata {
    let mut marked = metadata.with("$features", Some(3.into()));
    for (key, field, mark) in [(RELAY, "rejoins", Value::from(true)), (PARTNER, "version", Value::from(5))] {
        if let Some(Value::Object(mut attribute)) = metadata.value(key).cloned() {
            attribute.insert(field.to_owned(), mark);
            marked = marked.with(key, Some(attribute.into()));
        }
    }
    marked
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_present_endpoints_are_marked() {
        let marked = |metadata| json!(with_marks(&serde_json::from_value(metadata).unwrap()));
        assert_eq!(marked(json!({ "relay": "a game's" })), json!({ "$features": 3, "relay": "a game's" }));
        assert_eq!(
            marked(json!({ "relay": { "version": 7 }, "partner": {} })),
            json!({ "$features": 3, "relay": { "version": 7, "rejoins": true }, "partner": { "version": 5 } })
        );
    }
}
