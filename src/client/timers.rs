//! The timers that a room shows to its players.

use std::time::Duration;

use serde_json::Value;

/// The name of each timer, and when it fires.
#[derive(Debug, Default)]
pub(super) struct Timers(Vec<(String, Duration)>);

impl Timers {
    /// Reads the data of a `$timers`.
    pub(super) fn read(data: &Value, now: Duration) -> Self {
        let due = |left: &Value| now.checked_add(Duration::from_millis(left.as_u64()?));
        Self(
            data.as_object()
                .into_iter()
                .flatten()
                .filter_map(|(name, left)| Some((name.clone(), due(left)?)))
                .collect(),
        )
    }

    pub(super) fn left(&self, name: &str, now: Duration) -> Option<Duration> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, due)| due.saturating_sub(now))
    }
}
