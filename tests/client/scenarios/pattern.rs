//! The patterns of the scenarios.

use serde_json::Value;

pub(crate) fn matches(pattern: &Value, value: &Value) -> bool {
    match pattern {
        _ if pattern.is_null() || value.is_null() => pattern == value,
        Value::String(text) => match text.strip_prefix('~') {
            Some(part) => value.as_str().is_some_and(|text| text.contains(part)),
            None => pattern == value.get("name").unwrap_or(value),
        },
        Value::Number(number) => number.as_f64() == value.as_f64(),
        Value::Array(patterns) => value.as_array().is_some_and(|values| {
            values.len() == patterns.len()
                && patterns.iter().zip(values).all(|(pattern, value)| matches(pattern, value))
        }),
        Value::Object(fields) if fields.contains_key("exactly") => fields["exactly"] == *value,
        Value::Object(fields) if fields.contains_key("min") || fields.contains_key("max") => {
            let size = value.as_array().map_or(value.as_f64(), |items| Value::from(items.len()).as_f64());
            let bounds = pattern["min"].as_f64().unwrap_or(0.0)..=pattern["max"].as_f64().unwrap_or(f64::MAX);
            size.is_some_and(|size| bounds.contains(&size))
        }
        Value::Object(fields) => fields.iter().all(|(name, pattern)| matches(pattern, &value[name])),
        Value::Null | Value::Bool(_) => pattern == value,
    }
}
