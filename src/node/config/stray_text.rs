//! Refuses settings with stray quotes, line endings or similar text, which usually comes from env files and templates.

use std::path::Path;

use serde_json::{Map, Value};

use super::{ConfigError, NodeArguments, names::variable_of};
use crate::util::saved_text::flaw;

/// Settings whose parsers ignore white space around the value or its items.
const TRIMMED: [&str; 10] = [
    "advertise",
    "coordinates",
    "jwt-audience",
    "jwt-issuer",
    "ops-hosts",
    "origins",
    "peers",
    "redis-url",
    "room",
    "trusted-proxies",
];

/// Servers that have run with stray text in these find their data only with it.
const KEPT_IN_FILE: [&str; 2] = ["redis-prefix", "redis-channel"];

pub(super) fn check_file(path: &Path, file: &NodeArguments) -> Result<(), ConfigError> {
    let mut values =
        given_values(file).unwrap_or_default().into_iter().filter(|(name, _)| !KEPT_IN_FILE.contains(&&**name));
    values.try_for_each(|(name, value)| match in_value(&name, &value) {
        Some(problem) => Err(ConfigError::file(path, format!("{name} {problem}"), fix(&name))),
        None => Ok(()),
    })
}

pub(super) fn check(flags: &NodeArguments) -> Result<(), ConfigError> {
    let config = flags.config.as_deref().and_then(Path::to_str).map(|path| ("config".to_owned(), path.into()));
    for (name, value) in given_values(flags).unwrap_or_default().into_iter().chain(config) {
        if let Some(problem) = in_value(&name, &value) {
            return Err(ConfigError::new(&format!("--{name} ({}) {problem}: {}", variable_of(&name), fix(&name))));
        }
    }
    Ok(())
}

/// Returns the settings that have a value, as a JSON map. Fails if a path is not UTF-8.
pub(super) fn given_values(arguments: &NodeArguments) -> serde_json::Result<Map<String, Value>> {
    let mut values: Map<_, _> = serde_json::from_value(serde_json::to_value(arguments)?)?;
    values.retain(|_, value| !value.is_null());
    Ok(values)
}

fn in_value(name: &str, value: &Value) -> Option<&'static str> {
    let Value::Array(items) = value else { return stray_text(name, value.as_str()?) };
    let items = items.iter().filter_map(Value::as_str).flat_map(|item| item.split([',', ';']));
    let items: Vec<_> = items.map(str::trim).collect();
    stray_text(name, &items.join(",")).or_else(|| items.iter().find_map(|item| stray_text(name, item)))
}

/// Describes the stray text in the value of the flag `name`, without the value, which may be secret.
pub(crate) fn stray_text(name: &str, value: &str) -> Option<&'static str> {
    let value = if TRIMMED.contains(&name) { value.trim() } else { value };
    let has_reference =
        value.starts_with(['$', '~']) && value.contains('/') || value.contains("${") || value.contains("$(");
    // The password in a URL may have any characters.
    let unexpanded = (has_reference && name != "redis-url").then_some(flaw::UNEXPANDED);
    flaw::of_setting(value).or(unexpanded).filter(|_| !Path::new(value).is_file())
}

/// These settings say where the data is, so a node that has run with the stray text would find none without it.
fn fix(name: &str) -> &'static str {
    match name {
        "data-dir" => "give nothing but the path. If a node has run with this text, first move its directory there",
        "server-id" => {
            "give nothing but the name. If a node has run with this text, set --data-dir to its present directory"
        }
        "redis-prefix" | "redis-channel" => {
            "give nothing but the value. If servers have run with this text, keep it, as a string in the --config file"
        }
        _ => "give nothing but the value",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stray_characters_from_env_files_are_detected() {
        for (value, cause) in [
            ("\"/data\"", "quotes"),
            ("/data\r", "Windows line ending"),
            (" /data", "white space"),
            ("/data # fast disk", "comment"),
            ("\u{feff}/data", "byte order mark"),
            ("ROOMRAFT_DATA_DIR=/data", "variable name"),
            ("/data/$(POD)", "not expanded"),
            ("$HOME/data", "not expanded"),
            ("-----BEGIN PRIVATE KEY-----\n", "name of a file"),
            ("~/data", "not expanded"),
        ] {
            assert!(stray_text("data-dir", value).is_some_and(|problem| problem.contains(cause)), "{value:?}");
        }
    }

    #[test]
    fn ordinary_values_have_no_flaw() {
        for (name, value) in [
            ("data-dir", "C:\\Users\\O'Neil\\My Game #2"),
            ("room", "ARENA=relay"),
            ("peers", "[::1]:7400\r"),
            ("redis-prefix", "GAME:prod:"),
            ("redis-prefix", ""),
            ("redis-url", "redis://:x${9@host"),
        ] {
            assert_eq!(stray_text(name, value), None);
        }
    }
}
