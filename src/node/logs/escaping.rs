//! Keeps control characters out of the log. `tracing_subscriber` escapes only some of them, and not in every field.

use std::{fmt, io};

use tracing_subscriber::{
    field::RecordFields,
    fmt::{
        FormatFields,
        format::{DefaultFields, Writer},
    },
};

use super::output::LogOutput;
use crate::util::printable;

/// Escapes the message and fields of a text log line, but not the surrounding colour codes.
pub(super) struct TextFields;

impl<'writer> FormatFields<'writer> for TextFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable::line(&text))
    }
}

/// Writes to standard error with control characters escaped. Each write must consist of whole lines.
pub(super) struct EscapedStderr;

impl io::Write for EscapedStderr {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        LogOutput.write_all(printable::lines(&String::from_utf8_lossy(lines)).as_bytes())?;
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        LogOutput.flush()
    }
}
