//! The lines between a test and its node.

use std::{
    io::{stdin, stdout},
    process,
    sync::{Arc, mpsc},
    thread,
};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::Notify;
use tracing::{Level, Metadata};
use tracing_subscriber::{filter::filter_fn, fmt, prelude::*};

/// These warn of a script's mistakes. Other modules warn of a slow machine, or of the crash that a test has ordered.
const WARN_OF_SCRIPTS: [&str; 6] = [
    SCRIPT,
    "roomraft::game",
    "roomraft::node::webhook",
    "roomraft::room::context",
    "roomraft::room::requests",
    "roomraft::room::actor::gate",
];
const SCRIPT: &str = "roomraft::script";

pub(super) struct Input(Mutex<mpsc::Receiver<String>>);

impl Input {
    /// The process ends with its input, even in the middle of an order, so it never outlives its test.
    pub(super) fn open() -> Self {
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            _ = stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line));
            process::exit(0);
        });
        Self(Mutex::new(lines))
    }

    /// Blocks the node's only thread, so no time passes.
    pub(super) fn next_line(&self) -> String {
        self.0.lock().recv().unwrap_or_default()
    }
}

pub(super) fn write(line: &Value) {
    println!("{line}");
}

/// Writes the scripts' `console`, and each line that fails a test. The result is notified of the latter.
pub(super) fn start_log() -> Arc<Notify> {
    let has_failed = Arc::new(Notify::new());
    let notified = Arc::clone(&has_failed);
    let failures = fmt::layer().json().without_time().with_writer(move || {
        notified.notify_waiters();
        stdout()
    });
    let console = filter_fn(|line| line.target() == SCRIPT && !fails_test(line));
    let subscriber = tracing_subscriber::registry()
        .with(failures.with_filter(filter_fn(fails_test)))
        .with(fmt::layer().json().without_time().with_filter(console));
    subscriber.init();
    has_failed
}

fn fails_test(line: &Metadata<'_>) -> bool {
    let is_of_script = || WARN_OF_SCRIPTS.iter().any(|module| line.target().starts_with(module));
    *line.level() == Level::ERROR || (*line.level() == Level::WARN && is_of_script())
}
