//! What an adapter knows of writes that Redis has lost.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// Signs of a loss that follow each other within this time share one line of the log.
const SAME_LOSS: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct DataLoss {
    /// By key prefix. Each is locked during its probe, since concurrent increments could hide a loss.
    pub(super) counters: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<Counter>>>>,
    noticed_at: Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
pub(super) struct Counter {
    pub(super) count: u64,
    /// When the last answered probe was sent.
    pub(super) probed_at: Option<Instant>,
    pub(super) lost_at: Option<Instant>,
}

impl DataLoss {
    pub(super) fn report(&self, sign: &str) {
        let before = self.noticed_at.lock().replace(Instant::now());
        if before.is_none_or(|before| before.elapsed() > SAME_LOSS) {
            tracing::error!(
                sign,
                "Redis has lost data: running rooms are saved again where that undoes nothing, but sleeping rooms, locks and bans may be outdated or gone"
            );
        }
    }

    pub(super) fn age(&self) -> Option<Duration> {
        self.noticed_at.lock().map(|time| time.elapsed())
    }
}
