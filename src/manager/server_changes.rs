//! Schedules refreshes for components that cache the server list.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::broadcast,
    time::{Instant, sleep_until},
};

use super::DistributedRoomManager;
use crate::{
    adapter::{AdapterResult, EventItem},
    model::DistributedEvent,
};

/// The minimum interval between reads of the server list is this duration times the number of servers. The cluster's
/// total read rate therefore stays constant as the cluster grows.
const PAUSE_PER_SERVER: Duration = Duration::from_millis(5);
/// Retry delay after a failed read.
const RETRY: Duration = Duration::from_millis(500);

pub(crate) enum ServerChange {
    /// A server has joined, is draining, or has left.
    Event(Arc<DistributedEvent>),
    /// The caller must read the server list, then call [`ServerChanges::was_read`].
    ReadDue,
}

pub(crate) struct ServerChanges {
    events: broadcast::Receiver<EventItem>,
    is_outdated: bool,
    next_read: Instant,
}

impl DistributedRoomManager {
    pub(crate) fn server_events(&self) -> broadcast::Receiver<EventItem> {
        self.parts.events.about_servers.subscribe()
    }

    pub(crate) fn server_changes(&self) -> ServerChanges {
        let events = self.server_events();
        // If the manager is not running yet, the first read is triggered by an `EventItem` sent at startup.
        ServerChanges { events, is_outdated: self.server_epoch().is_some(), next_read: Instant::now() }
    }
}

impl ServerChanges {
    /// Waits for the next change. Returns all pending events before `ReadDue`.
    pub(crate) async fn next(&mut self) -> ServerChange {
        loop {
            tokio::select! {
                biased;
                item = self.events.recv() => {
                    self.is_outdated = true;
                    if let Ok(EventItem::Event(event)) = item {
                        return ServerChange::Event(event);
                    }
                }
                () = sleep_until(self.next_read), if self.is_outdated => return ServerChange::ReadDue,
            }
        }
    }

    /// Schedules the next read of the server list. `servers` is the length of the list that was just read.
    pub(crate) fn was_read(&mut self, servers: AdapterResult<usize>) {
        let servers = servers.inspect_err(|error| tracing::debug!(%error, "the servers could not be read")).ok();
        let pause = servers.map_or(RETRY, |servers| PAUSE_PER_SERVER * u32::try_from(servers).unwrap_or(u32::MAX));
        self.is_outdated = servers.is_none();
        self.next_read = Instant::now() + pause;
    }
}
