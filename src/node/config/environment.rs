//! Checks the environment for variables that would be ignored or misread.

use std::{env, num::NonZeroUsize};

use super::{
    ConfigError,
    arguments::flag_names,
    names::{PREFIX, is_of_platform, leading_name, variable_of},
    secret,
    stray_text::stray_text,
};
use crate::util::saved_text::flaw::{self, is_invisible};

/// Refuses variables that would have no effect. A misspelled one could leave a node without its login or its backend.
pub(super) fn check_variables() -> Result<(), ConfigError> {
    let problems = unusable_variables();
    if problems.is_empty() { Ok(()) } else { Err(ConfigError::new(&problems.join(". Also, "))) }
}

/// Returns warnings about variables, for the operators' commands. These also run beside programs with other variables.
pub(crate) fn variable_warnings() -> Vec<String> {
    let flawed = |flag| {
        let variable = variable_of(flag);
        Some(format!("{variable} {}", stray_text(flag, &env::var(&variable).ok()?)?))
    };
    ["data-dir", "secret-file"].into_iter().filter_map(flawed).chain(unusable_variables()).collect()
}

/// Returns the log filter from `RUST_LOG`, or the default filter. Also returns a warning if `RUST_LOG` is ignored.
///
/// Strips quotes and comments left by env files. Otherwise the level would parse as a module name and disable logging.
pub(crate) fn log_filter() -> (String, Option<String>) {
    let given = env::var("RUST_LOG").unwrap_or_default();
    let text = given.split('#').next().unwrap_or_default().trim().trim_matches(['"', '\'']);
    let problem = flaw::of_value(text)
        .or(text.contains('$').then_some(flaw::UNEXPANDED))
        .or(text.contains("RUST_LOG=").then_some(flaw::ASSIGNMENT));
    let filter = if text.is_empty() || problem.is_some() { "warn,openraft=error,roomraft=info" } else { text };
    (filter.to_owned(), problem.map(|problem| format!("RUST_LOG {problem}: the default filter is used")))
}

/// Validates `TOKIO_WORKER_THREADS`, because Tokio panics on an invalid value.
pub(crate) fn check_worker_threads() -> Result<(), ConfigError> {
    match env::var_os("TOKIO_WORKER_THREADS").map(|value| value.to_string_lossy().into_owned()) {
        Some(value) if value.parse::<NonZeroUsize>().is_err() => Err(ConfigError::new(&format!(
            "TOKIO_WORKER_THREADS is {value:?}: give nothing but a whole number above 0"
        ))),
        _ => Ok(()),
    }
}

/// Describes each environment variable that looks like a roomraft setting but has no effect.
fn unusable_variables() -> Vec<String> {
    let known: Vec<_> =
        flag_names().iter().map(|name| variable_of(name)).chain(secret::VARIABLES.map(str::to_owned)).collect();
    let problems = env::vars_os().filter_map(|(name, value)| {
        let name = name.to_string_lossy();
        // Variable names are case-insensitive on Windows.
        let name = if cfg!(windows) { name.to_uppercase().into() } else { name };
        if value.to_str().is_none() && secret::VARIABLES.contains(&&*name) {
            return Some(format!("the variable {name} is not UTF-8 text: give it another value"));
        }
        unknown(&name, &value.to_string_lossy(), &known)
    });
    problems.collect()
}

fn unknown(name: &str, value: &str, known: &[String]) -> Option<String> {
    let visible = name.replace(is_invisible, "");
    let shown = leading_name(visible.trim_start_matches([' ', '"', '\'']).trim_start_matches("export "));
    let canonical = shown.to_uppercase().replace('-', "_");
    if !canonical.starts_with(PREFIX) || known.iter().any(|known| known == name) || is_of_platform(name, value) {
        return None;
    }
    let nearest = known.iter().map(|known| (strsim::damerau_levenshtein(known, &canonical), known)).min();
    let hint = match nearest {
        _ if shown != name => "remove the byte order mark, space or other extra characters from its name".to_owned(),
        // Any two short names are only a few letters apart.
        Some((typos @ ..=3, meant)) if 3 * typos <= meant.len() - PREFIX.len() => {
            format!("remove it, or correct it to {meant}")
        }
        _ => format!("remove it, or see `roomraft node --help`. If it is your own, give it a name without {PREFIX}"),
    };
    Some(format!("the variable {shown} is unknown: {hint}"))
}
