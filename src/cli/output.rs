//! Prints lines and tables. A closed output, as in `roomraft rooms | head`, is not an error.

use std::{
    io::{self, Write},
    sync::OnceLock,
    time::Duration,
};

use comfy_table::{Table, presets};
use serde_json::Value;

use super::Failure;
use crate::{
    clock::Clock,
    node::{config::one_line, log_text_error},
    util::printable,
};

/// The first write error on standard output. Reported at exit, so that no command stops halfway through a change.
static WRITE_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Records the result of a write to standard output.
pub(super) fn record(written: io::Result<()>) {
    if let Err(error) = written
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        WRITE_ERROR.get_or_init(|| error);
    }
}

/// Fails if any output was lost.
pub(super) fn finish() -> Result<(), Failure> {
    record(io::stdout().flush());
    let lost =
        |error| Err(Failure::Fault(format!("the command has run, but its output could not be written ({error})")));
    WRITE_ERROR.get().map_or(Ok(()), lost)
}

/// Prints one line on standard output.
pub(crate) fn line(text: &str) {
    record(writeln!(io::stdout(), "{}", printable::lines(text)));
}

/// Prints one line on standard error.
pub(crate) fn error(text: &str) {
    log_text_error(&format!("roomraft: {}", printable::line(&one_line(text))));
}

/// Prints each warning on standard error.
pub(crate) fn warnings(warnings: &[String]) {
    for warning in warnings {
        error(&format!("warning: {warning}"));
    }
}

/// Prints the warning in a node's answer, if it has one.
pub(super) fn warning_in(answer: &Value) {
    warnings(answer["warning"].as_str().map(str::to_owned).as_slice());
}

/// Prints a value as JSON, for scripts.
pub(crate) fn json(value: &Value) {
    line(&format!("{value:#}"));
}

pub(crate) fn table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header);
    for row in rows {
        table.add_row(row);
    }
    line(&table.trim_fmt());
}

/// Formats a table cell: strings without quotes, null as a dash.
pub(crate) fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => printable::line(text),
        other => other.to_string(),
    }
}

/// Formats a Unix timestamp in milliseconds as an age, such as "5 minutes ago".
pub(crate) fn age(time_ms: u64) -> String {
    let age = Duration::from_millis(Clock::system().wall_ms().saturating_sub(time_ms));
    if age < Duration::from_secs(1) { "just now".to_owned() } else { format!("{} ago", indicatif::HumanDuration(age)) }
}

/// Converts a JSON array of objects to table rows, with one cell for each of `fields`.
pub(crate) fn rows<'a>(objects: &'a Value, fields: &'a [&str]) -> impl Iterator<Item = Vec<String>> + 'a {
    let objects = objects.as_array().into_iter().flatten();
    objects.map(|object| fields.iter().map(|field| cell(&object[*field])).collect())
}
