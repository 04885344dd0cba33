//! The TOML configuration file.

use std::path::Path;

use serde::{Deserialize, de::value::MapDeserializer};
use toml::de::DeTable;

use super::{
    ConfigError, NodeArguments,
    arguments::flag_names,
    names::leading_name,
    stray_text::{check_file, given_values},
};
use crate::util::saved_text::{flaw::is_invisible, text_file};

/// Merges the `--config` file, if any, with the flags. Flags take precedence.
pub(super) fn merge_named(flags: NodeArguments) -> Result<NodeArguments, ConfigError> {
    let Some(path) = &flags.config else { return Ok(flags) };
    let text = text_file::read(path).map_err(|problem| ConfigError::flag("config", problem, "name a TOML file"))?;
    merge(&flags, path, &text)
}

pub(super) fn merge(flags: &NodeArguments, path: &Path, text: &str) -> Result<NodeArguments, ConfigError> {
    let fix = "write key = \"text\" or key = 1, with the flags of `roomraft node --help` as keys, without the dashes in front";
    // Unknown keys are refused before the flags are merged.
    let file = parse(text).map_err(|error| ConfigError::file(path, toml_problem(text, &error), fix))?;
    check_file(path, &file)?;
    let merged = given_values(&file).and_then(|mut values| {
        values.extend(given_values(flags)?);
        NodeArguments::deserialize(MapDeserializer::new(values.into_iter()))
    });
    merged.map_err(|error| ConfigError::flag("config", "cannot be combined with the other settings", error))
}

/// Removes the settings in `names`. Returns the remaining settings and the names that were set.
pub(super) fn without<'n>(
    given: &NodeArguments,
    names: &[&'n str],
) -> Result<(NodeArguments, Vec<&'n str>), ConfigError> {
    let rest = given_values(given).and_then(|mut values| {
        let removed = names.iter().copied().filter(|name| values.remove(*name).is_some()).collect();
        Ok((NodeArguments::deserialize(MapDeserializer::<_, serde_json::Error>::new(values.into_iter()))?, removed))
    });
    rest.map_err(|error| ConfigError::new(&format!("the settings cannot be read: {error}")))
}

/// Parses the configuration file. Avoids `toml::from_str`, which would add a large amount of deserializer code for
/// arrays, dates and spans.
fn parse(text: &str) -> Result<NodeArguments, toml::de::Error> {
    let entries = DeTable::parse(text)?.into_inner().into_iter().map(|(key, value)| (key.into_inner(), value));
    NodeArguments::deserialize(MapDeserializer::new(entries))
}

/// Describes a TOML error by line number and key. Omits the value, which may contain a password.
fn toml_problem(text: &str, error: &toml::de::Error) -> String {
    if let Some((key, _)) = error.message().strip_prefix("unknown field `").and_then(|rest| rest.split_once('`')) {
        return format!("unknown key {key:?}");
    }
    let start = error.span().map_or(0, |span| span.start.min(text.len()));
    let index = text.bytes().take(start).filter(|byte| *byte == b'\n').count();
    let line = text.lines().nth(index).unwrap_or_default();
    let name = leading_name(line.trim_start());
    let key = if flag_names().iter().any(|flag| flag == name) { format!(", key {name}") } else { String::new() };
    format!("line {}{key}: {}{}", index + 1, error.message(), hint(line))
}

/// Returns a hint for mistakes that are hard to spot, such as invisible characters.
fn hint(line: &str) -> String {
    let is_unusual = |c: &char| is_invisible(*c) || "\u{a0}“”„‘’–".contains(*c);
    match line.chars().find(is_unusual) {
        Some(c) => format!(" (the line has the invisible or typographic character U+{:04X})", u32::from(c)),
        None if line.starts_with("ROOMRAFT_") => " (this is an env file, not TOML)".to_owned(),
        None if line.contains(":\\") => " (put Windows paths in single quotes)".to_owned(),
        None => String::new(),
    }
}
