//! Where a node's log lines go.

mod escaping;
mod fatal;

use std::io::IsTerminal;

use tracing::Level;
use tracing_subscriber::{
    filter::{Targets, filter_fn},
    fmt,
    layer::SubscriberExt,
    util::SubscriberInitExt,
};

use self::escaping::{EscapedStderr, TextFields};
pub(crate) use self::fatal::log_json_error;
use super::config::{ConfigError, LogFormat, log_filter};

/// Writes logs to standard error, unless the program has set up its own.
///
/// `RUST_LOG` sets the filter. The default is level info for roomraft and warnings for other crates. Of openraft only
/// errors are shown: it warns of each message that a dead peer does not answer, which roomraft reports itself.
pub(super) fn to_standard_error(format: LogFormat) -> Result<(), ConfigError> {
    let (text, warning) = log_filter();
    let filter: Targets = text.parse().map_err(|error| {
        ConfigError::new(&format!("RUST_LOG: {text:?} is no filter ({error}): give one such as info"))
    })?;
    let shows_all = filter.would_enable("openraft", &Level::DEBUG);
    let relevant = filter_fn(move |line| shows_all || !is_routine_error(line.target(), *line.level()));
    let logs = tracing_subscriber::registry().with(filter).with(relevant);
    let lines = fmt::layer();
    let installed = match format {
        LogFormat::Text => {
            let lines = lines.fmt_fields(TextFields).with_ansi(std::io::stderr().is_terminal());
            logs.with(lines.with_writer(std::io::stderr)).try_init()
        }
        LogFormat::Json => logs.with(lines.json().with_writer(|| EscapedStderr)).try_init(),
    };
    // It only fails if there is a subscriber already.
    if installed.is_ok() {
        fatal::log_panics(format);
    }
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    Ok(())
}

/// openraft logs an error for each call or heartbeat that meets a stopped node or a new leader. The caller handles that, and
/// a real failure is logged where it happens.
fn is_routine_error(target: &str, level: Level) -> bool {
    const MODULES: [&str; 3] = ["openraft::raft", "openraft::core::heartbeat", "openraft::core::sm::handle"];
    level == Level::ERROR && MODULES.iter().any(|module| target.starts_with(module))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_that_meet_a_stop_are_routine_and_storage_failures_are_not() {
        for target in ["openraft::raft", "openraft::raft::raft_inner", "openraft::raft::api::management"] {
            assert!(is_routine_error(target, Level::ERROR), "{target}");
        }
        for target in ["openraft::core::raft_core", "openraft::core::sm::worker", "openraft::storage::callback"] {
            assert!(!is_routine_error(target, Level::ERROR), "{target}");
        }
    }
}
