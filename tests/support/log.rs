//! The log of one test, while other tests run in the same process.

use std::{fs, sync::LazyLock};

use tempfile::NamedTempFile;
use tracing::{
    Dispatch, Level,
    subscriber::{DefaultGuard, NoSubscriber},
};

/// While there is only one subscriber, tracing asks the thread that first reaches a log statement whether it is
/// wanted. Another test's thread says no, for the whole process.
static SECOND_SUBSCRIBER: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));

/// Collects what this thread logs, until it is dropped.
pub struct Captured {
    file: NamedTempFile,
    _subscribed: DefaultGuard,
}

impl Captured {
    pub fn from_level(level: Level) -> Self {
        LazyLock::force(&SECOND_SUBSCRIBER);
        let file = NamedTempFile::new().unwrap();
        let lines = tracing_subscriber::fmt().with_max_level(level).with_ansi(false);
        let subscriber = lines.with_writer(file.reopen().unwrap()).finish();
        Self { file, _subscribed: tracing::subscriber::set_default(subscriber) }
    }

    pub fn start() -> Self {
        Self::from_level(Level::INFO)
    }

    pub fn text(&self) -> String {
        fs::read_to_string(&self.file).unwrap()
    }

    /// How many lines have this text.
    pub fn lines(&self, text: &str) -> usize {
        self.text().lines().filter(|line| line.contains(text)).count()
    }
}
