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
    /// When the last probe was sent that found no loss, and no recovery from one.
    pub(super) intact_at: Option<Instant>,
    pub(super) loss: Loss,
}

/// What probes have found of the latest loss in one or more slots.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Loss {
    /// When this server noticed it.
    pub(super) noticed_at: Option<Instant>,
    /// It happened after this time.
    pub(super) intact_at: Option<Instant>,
    /// Whether any server has noticed it so recently that rooms may not be stored again yet.
    pub(super) is_recovering: bool,
}

impl Loss {
    /// Keeps its own `intact_at`.
    pub(super) fn merge(self, other: Self) -> Self {
        Self {
            noticed_at: self.noticed_at.max(other.noticed_at),
            intact_at: self.intact_at,
            is_recovering: self.is_recovering || other.is_recovering,
        }
    }

    pub(super) fn was_noticed_within(self, period: Duration) -> bool {
        self.noticed_at.is_some_and(|time| time.elapsed() < period)
    }
}

impl DataLoss {
    pub(super) fn report(&self, sign: &str) {
        let before = self.noticed_at.lock().replace(Instant::now());
        if before.is_none_or(|before| before.elapsed() > SAME_LOSS) {
            tracing::error!(
                sign,
                "Redis has lost data: sleeping rooms, locks and bans may be outdated or gone. A running room that Redis \
                 has lost is stored again only if that undoes nothing"
            );
        }
    }

    pub(super) fn age(&self) -> Option<Duration> {
        self.noticed_at.lock().map(|time| time.elapsed())
    }
}
