//! Remembers which servers have just left, since they may only be restarting.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::model::{DistributedEvent, EventKind, ServerId};

/// How long a server that has left is expected back.
pub(crate) const RESTART_MAX: Duration = Duration::from_secs(30);

/// When servers began to drain or went offline, unless they have registered again.
#[derive(Debug, Default)]
pub(crate) struct Departures(Mutex<HashMap<ServerId, Instant>>);

impl Departures {
    pub(crate) fn note(&self, event: &DistributedEvent) {
        match (&event.kind, &event.server_id) {
            (EventKind::ServerOnline, Some(server_id)) => _ = self.0.lock().remove(server_id),
            (EventKind::ServerDraining | EventKind::ServerOffline, Some(server_id)) => {
                let now = Instant::now();
                let mut departures = self.0.lock();
                // Only before the map grows, since hundreds of servers may leave at once.
                if departures.len() == departures.capacity() {
                    departures.retain(|_, left_at| now - *left_at < RESTART_MAX);
                }
                departures.insert(server_id.clone(), now);
            }
            _ => {}
        }
    }

    /// Whether any server is expected back.
    pub(crate) fn expects_return(&self) -> bool {
        self.0.lock().values().any(|left_at| left_at.elapsed() < RESTART_MAX)
    }
}
