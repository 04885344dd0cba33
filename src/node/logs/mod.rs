//! Logging setup for a node.

mod escaping;
mod fatal;
mod output;
mod queue;

use std::io::IsTerminal;

use tracing::Level;
use tracing_subscriber::{
    filter::{Targets, filter_fn},
    fmt,
    layer::SubscriberExt,
    util::SubscriberInitExt,
};

use self::{
    escaping::{EscapedStderr, TextFields},
    output::LogOutput,
};
pub(crate) use self::{
    fatal::{log_json_error, log_text_error},
    output::flush,
};
use super::config::{ConfigError, LogFormat, log_filter};

/// Writes logs to standard error, unless the program has already installed a `tracing` subscriber.
///
/// `RUST_LOG` sets the filter. The default is `info` for roomraft, `error` for openraft and `warn` for other crates.
/// openraft would warn about every message to a dead peer, which roomraft already reports.
pub(super) fn to_standard_error(format: LogFormat) -> Result<(), ConfigError> {
    let (text, warning) = log_filter();
    let filter: Targets = text.parse().map_err(|error| {
        ConfigError::new(&format!("RUST_LOG: {text:?} is not a valid filter ({error}): give one such as info"))
    })?;
    let shows_all = filter.would_enable("openraft", &Level::DEBUG);
    let relevant = filter_fn(move |line| shows_all || !is_routine_error(line.target(), *line.level()));
    let logs = tracing_subscriber::registry().with(filter).with(relevant);
    let lines = fmt::layer();
    let installed = match format {
        LogFormat::Text => {
            let lines = lines.fmt_fields(TextFields).with_ansi(std::io::stderr().is_terminal());
            logs.with(lines.with_writer(|| LogOutput)).try_init()
        }
        LogFormat::Json => logs.with(lines.json().with_writer(|| EscapedStderr)).try_init(),
    };
    // `try_init` fails only if a subscriber is already installed.
    if installed.is_ok() {
        output::start_queue();
        fatal::log_panics(format);
    }
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    Ok(())
}

/// Matches the errors that openraft logs when a call or heartbeat hits a stopped node or a leader change. Callers
/// handle these cases, and real failures are logged elsewhere.
fn is_routine_error(target: &str, level: Level) -> bool {
    const MODULES: [&str; 3] = ["openraft::raft", "openraft::core::heartbeat", "openraft::core::sm::handle"];
    level == Level::ERROR && MODULES.iter().any(|module| target.starts_with(module))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_filter_hides_shutdown_errors_but_keeps_storage_errors() {
        for target in ["openraft::raft", "openraft::raft::raft_inner", "openraft::raft::api::management"] {
            assert!(is_routine_error(target, Level::ERROR), "{target}");
        }
        for target in ["openraft::core::raft_core", "openraft::core::sm::worker", "openraft::storage::callback"] {
            assert!(!is_routine_error(target, Level::ERROR), "{target}");
        }
    }
}
