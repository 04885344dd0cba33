//! Logs fatal errors and panics. Bypasses the `tracing` subscriber, so that `RUST_LOG` cannot hide them.

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::Write,
    panic::{self, PanicHookInfo},
};

use serde_json::json;
use tracing_subscriber::fmt::{
    format::Writer,
    time::{FormatTime, SystemTime},
};

use super::{escaping::EscapedStderr, output::flush};
use crate::{node::config::LogFormat, util::printable};

/// Writes an error after which the process may end, in the same JSON schema as the other log lines.
pub(crate) fn log_json_error(message: &str) {
    write_json(message);
    flush();
}

/// Like [`log_json_error`], as a plain line.
pub(crate) fn log_text_error(line: &str) {
    write(line);
    flush();
}

fn write_json(message: &str) {
    let mut timestamp = String::new();
    // Writing to a string cannot fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
    write(&json!({ "timestamp": timestamp, "level": "ERROR", "fields": { "message": message }, "target": "roomraft::node" }).to_string());
}

/// Replaces the default panic hook, which neither prints JSON nor escapes its output. Does nothing if the program has
/// installed its own hook.
pub(super) fn log_panics(format: LogFormat) {
    // The first `take_hook` returns the current hook and installs the default hook. The second call therefore returns
    // the default hook. Comparing the two pointers may mistake the default hook for a custom one. In that case, panics
    // keep their default format.
    let current = panic::take_hook();
    let default = panic::take_hook();
    let is_default = std::ptr::eq(current.as_ref(), default.as_ref());
    panic::set_hook(if is_default { Box::new(move |panic| log_panic(panic, format)) } else { current });
}

fn log_panic(panic: &PanicHookInfo<'_>, format: LogFormat) {
    let thread = std::thread::current();
    let name = thread.name().unwrap_or("<unnamed>");
    let location = panic.location().map_or_default(ToString::to_string);
    let message = printable::line(panic.payload_as_str().unwrap_or("no message"));
    let trace = Backtrace::capture();
    let trace = if trace.status() == BacktraceStatus::Captured { format!("\n{trace}") } else { String::new() };
    let text = format!("thread '{name}' panicked at {location}: {message}{trace}");
    match format {
        LogFormat::Text => write(&text),
        LogFormat::Json => write_json(&text),
    }
}

fn write(text: &str) {
    // There is nowhere else to report a failure.
    let _ = EscapedStderr.write_all(format!("{text}\n").as_bytes());
}
