//! Detects settings that contain stray quotes, line endings or similar text. Such mistakes usually come from env files.
//!
//! Values are never corrected automatically: a node may already use them as its directory, name or token.

use std::{fmt, path::Path};

use serde_json::Value;

use super::{Backend, NodeArguments, file::given_values, names::variable_of};
use crate::util::saved_text::flaw;

/// Settings whose parsers ignore white space around the value or its items.
const TRIMMED: [&str; 12] = [
    "advertise",
    "backend-key",
    "coordinates",
    "jwt-audience",
    "jwt-issuer",
    "ops-hosts",
    "ops-token",
    "origins",
    "peers",
    "redis-url",
    "room",
    "trusted-proxies",
];
/// Settings that hold the access tokens for operators and for the game's backend service. Each has an environment
/// variable but no flag.
const TOKENS: [&str; 2] = ["ops-token", "backend-key"];

/// A probable mistake in a setting. Does not store the value, which may be secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SettingFlaw {
    /// The flag's name without leading dashes.
    name: String,
    problem: &'static str,
    /// Whether the value is certainly a mistake. `false` if it may be intended, as in `/srv/$DATA`.
    pub(crate) is_certain: bool,
}

impl SettingFlaw {
    pub(crate) fn of(name: &str, value: &str) -> Option<Self> {
        let value = if TRIMMED.contains(&name) { value.trim() } else { value };
        let may_be_random = TOKENS.contains(&name) || name == "redis-url";
        let has_reference =
            value.starts_with(['$', '~']) && value.contains('/') || value.contains("${") || value.contains("$(");
        let certain = flaw::of_setting(value).or((has_reference && !may_be_random).then_some(flaw::UNEXPANDED));
        let problem = certain.or_else(|| flaw::possible_in_setting(value).filter(|_| !may_be_random))?;
        (!Path::new(value).is_file()).then(|| Self { name: name.to_owned(), problem, is_certain: certain.is_some() })
    }

    pub(super) fn in_arguments(given: &NodeArguments) -> Vec<Self> {
        let flaws = given_values(given).unwrap_or_default().into_iter().filter_map(|(name, value)| match value {
            Value::Array(items) => {
                let items: Vec<_> = items
                    .iter()
                    .filter_map(Value::as_str)
                    .flat_map(|item| item.split([',', ';']))
                    .map(str::trim)
                    .collect();
                Self::of(&name, &items.join(",")).or_else(|| items.iter().find_map(|item| Self::of(&name, item)))
            }
            value => Self::of(&name, value.as_str()?),
        });
        flaws.chain(given.config.as_ref().and_then(|path| Self::of("config", path.to_str()?))).collect()
    }

    pub(super) fn in_tokens() -> impl Iterator<Item = Self> {
        TOKENS.into_iter().filter_map(|name| Self::of(name, &std::env::var(variable_of(name)).ok()?))
    }

    /// Whether this flaw prevents a new node from starting. A flaw does so only if the value is certainly a mistake and
    /// the setting is hard to change later. Other flaws are tolerated, because the node may be joining a cluster that
    /// already uses the value.
    pub(crate) fn stops_new_node(&self, backend: &Backend) -> bool {
        let is_hard_to_change = match self.name.as_str() {
            "data-dir" | "server-id" => true,
            "redis-prefix" | "redis-channel" => matches!(backend, Backend::Redis(..)),
            _ => self.is_token(),
        };
        self.is_certain && is_hard_to_change
    }

    /// Returns the warning to log when the node uses the value anyway.
    pub(crate) fn warning(&self) -> String {
        let steps = match self.name.as_str() {
            "data-dir" => "stop the node, move the directory to the intended path, then correct the setting",
            "server-id" => "stop the node, set --data-dir to its present directory, then correct the setting",
            "redis-prefix" => {
                "stop all servers, then correct it everywhere; rooms under the old prefix are left behind"
            }
            "redis-channel" => "stop all servers, then correct it everywhere",
            name if TOKENS.contains(&name) => "correct it on all nodes and in the programs that send it",
            _ => "correct the setting and restart the node",
        };
        format!("{self}. It is used as written. To change it, {steps}")
    }

    /// Returns the error message for a node that refuses to start.
    pub(crate) fn refusal(&self) -> String {
        let to_keep = if self.is_token() { "set --secret-verbatim true" } else { "move it to the --config file" };
        format!("{self}: give nothing but the value. To use exactly this text, {to_keep}")
    }

    fn is_token(&self) -> bool {
        TOKENS.contains(&self.name.as_str())
    }
}

impl fmt::Display for SettingFlaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, problem, .. } = self;
        let variable = variable_of(name);
        if self.is_token() { write!(f, "{variable} {problem}") } else { write!(f, "--{name} ({variable}) {problem}") }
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
            assert!(SettingFlaw::of("data-dir", value).is_some_and(|flaw| flaw.problem.contains(cause)), "{value:?}");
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
            ("ops-token", "x$Y9 #z"),
            ("ops-token", "#x${9\n"),
        ] {
            assert_eq!(SettingFlaw::of(name, value), None);
        }
    }
}
