//! One-line configuration errors.

use std::{fmt::Display, path::Path};

use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::names::{leading_name, variable_of};
use crate::util::saved_text::flaw;

/// Why a configuration cannot be used, in one line: which flag or key, what is wrong with it, and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ConfigError(String);

impl ConfigError {
    /// Wraps a message that already names the flag and the fix.
    pub(crate) fn new(text: &impl ToString) -> Self {
        Self(without_passwords(&text.to_string()))
    }

    /// Creates an error about the flag `--name` or the equivalent key in the file.
    pub(crate) fn flag(name: &str, problem: impl Display, fix: impl Display) -> Self {
        Self::new(&format!("--{name}: {problem}: {fix}"))
    }

    /// Creates an error about the file at `path`.
    pub(crate) fn file(path: &Path, problem: impl Display, fix: impl Display) -> Self {
        Self::new(&format!("{}: {problem}: {fix}", path.display()))
    }
}

/// Formats a command-line error from clap as one line.
pub(crate) fn clap_line(error: &clap::Error) -> String {
    // For an unknown flag, print only the flag's name. clap cuts the argument at the first `=`. If that `=` is inside a
    // URL's password, the cut removes the `@` after the password. Redaction needs the `@` to find a password, so the
    // start of the password would be printed.
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(argument)) = error.get(ContextKind::InvalidArg)
        && argument.starts_with("--")
        && leading_name(argument) != argument
    {
        let name = leading_name(argument);
        return format!("unexpected argument '{name}...': give a flag and its value as two arguments, or with =");
    }
    let text = error.render().to_string();
    let body = text.split("\n\n").next().unwrap_or_default();
    let body = without_passwords(body.strip_prefix("error: ").unwrap_or(body));
    let variable = error.get(ContextKind::InvalidArg).zip(error.get(ContextKind::InvalidValue)).and_then(variable);
    let place = variable.map_or_default(|name| format!(" (from {name})"));
    if let Some(ContextValue::String(value)) = error.get(ContextKind::InvalidValue)
        && let Some(problem) = flaw::of_setting(value)
    {
        return format!("{body}{place}: it {problem}");
    }
    match error.get(ContextKind::SuggestedArg).or_else(|| error.get(ContextKind::SuggestedSubcommand)) {
        _ if body.contains("'--secret-verbatim'") => format!("{body}: remove it, and give nothing but the secret"),
        Some(ContextValue::String(similar)) => format!("{body}{place}: did you mean {}?", meant_flag(error, similar)),
        Some(ContextValue::Strings(meant)) if !meant.is_empty() => {
            format!("{body}{place}: did you mean {}?", meant.join(" or "))
        }
        _ if is_short_flag(error) => {
            format!("{body}: put a value that begins with a dash after = or after --, or see --help")
        }
        _ => format!("{body}{place}: see --help"),
    }
}

/// Corrects clap's suggestion, which goes by spelling alone. That suggestion shows that the command has the other flag too.
fn meant_flag<'a>(error: &clap::Error, similar: &'a str) -> &'a str {
    match error.get(ContextKind::InvalidArg).map(ToString::to_string).as_deref() {
        Some("--redis") if similar.starts_with("--redis-") => "--redis-url",
        Some("--join") if similar == "--origins" => "--peers",
        _ => similar,
    }
}

/// Whether clap rejected an argument with a single leading dash. Flags have two, so the argument is probably a value.
fn is_short_flag(error: &clap::Error) -> bool {
    let Some(ContextValue::String(argument)) = error.get(ContextKind::InvalidArg) else { return false };
    error.kind() == ErrorKind::UnknownArgument && argument.starts_with('-') && !argument.starts_with("--")
}

/// Joins `text` into one line and redacts URL passwords. A typo can put a URL into any error message, so URLs without a
/// valid scheme are redacted too.
fn without_passwords(text: &str) -> String {
    let hide = |word: &str| {
        // Keep the syntax hint `[user:password@]host` intact.
        let (credentials, host) = word.rsplit_once('@').filter(|(_, host)| !host.starts_with(']'))?;
        Some(format!("{}:***@{host}", credentials.split_once(':')?.0))
    };
    one_line(text).split(' ').map(|word| hide(word).unwrap_or_else(|| word.to_owned())).collect::<Vec<_>>().join(" ")
}

/// The environment variable that a bad value came from, if any.
fn variable((flag, value): (&ContextValue, &ContextValue)) -> Option<String> {
    let ContextValue::String(flag) = flag else { return None };
    let ContextValue::String(value) = value else { return None };
    let name = flag.trim_start_matches('-').split([' ', '=']).next()?;
    let variable = variable_of(name);
    let from_it = std::env::var(&variable).is_ok_and(|found| found.split([',', ';']).any(|part| part == value));
    from_it.then_some(variable)
}

/// Removes line breaks and control characters, so that an error stays on one line whatever the user typed.
pub(crate) fn one_line(text: &str) -> String {
    let plain: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    plain.split_whitespace().collect::<Vec<_>>().join(" ")
}
