//! Reads the figures of scripts from the text of `/metrics`, for the operators' page.

use std::collections::BTreeMap;

use serde::Serialize;

/// The figures of one room type on this server.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ScriptFigures {
    room_type: String,
    memory_bytes: u64,
    /// By hook, since the server's start. Hooks without any are left out.
    exceptions: BTreeMap<String, u64>,
}

/// Returns the figures in the order of the types' names.
pub(super) fn script_figures(text: &str) -> Vec<ScriptFigures> {
    let mut types = BTreeMap::new();
    for (label, memory_bytes) in series(text, "roomraft_script_memory_bytes") {
        let room_type = label.replace("\\\"", "\"").replace("\\\\", "\\");
        types.insert(label, ScriptFigures { room_type, memory_bytes, exceptions: BTreeMap::new() });
    }
    for (labels, count) in series(text, "roomraft_script_exceptions_total").filter(|(_, count)| *count > 0) {
        if let Some((label, hook)) = labels.rsplit_once("\",hook=\"")
            && let Some(figures) = types.get_mut(label)
        {
            figures.exceptions.insert(hook.to_owned(), count);
        }
    }
    types.into_values().collect()
}

/// Returns each value of a metric, with its labels from the first value to the last. No room type has a brace.
fn series<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = (&'a str, u64)> {
    text.lines().filter_map(move |line| {
        let (labels, value) = line.strip_prefix(name)?.strip_prefix("{room_type=\"")?.split_once("\"} ")?;
        Some((labels, value.parse().ok()?))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn figures_are_grouped_by_type_whatever_its_name() {
        let text = r#"
roomraft_script_exceptions_total{room_type="a \"b\",hook=\"c",hook="view"} 3
roomraft_script_exceptions_total{room_type="quiz",hook="view"} 0
roomraft_script_memory_bytes{room_type="quiz"} 0
roomraft_script_memory_bytes{room_type="a \"b\",hook=\"c"} 4294967296"#;
        let odd = json!({ "roomType": r#"a "b",hook="c"#, "memoryBytes": 1_u64 << 32, "exceptions": { "view": 3 } });
        let quiz = json!({ "roomType": "quiz", "memoryBytes": 0, "exceptions": {} });
        assert_eq!(json!(script_figures(text)), json!([odd, quiz]));
    }
}
