//! Tells when to read the list of servers again, for those who keep a view of it.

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

/// The shortest time between two reads of the list, for each server in it. So the registry gets as many reads a second
/// from a large fleet as from a small one.
const PAUSE_PER_SERVER: Duration = Duration::from_millis(5);
/// The time after a failed read.
const RETRY: Duration = Duration::from_millis(500);

pub(crate) enum ServerChange {
    /// A server has come, is draining, or has gone.
    Event(Arc<DistributedEvent>),
    /// Read the list, then call [`ServerChanges::was_read`].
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
        // A manager that starts later reports that by an item.
        ServerChanges { events, is_outdated: self.server_epoch().is_some(), next_read: Instant::now() }
    }
}

impl ServerChanges {
    /// All events that have arrived come before a read.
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

    /// `servers`: the length of the list.
    pub(crate) fn was_read(&mut self, servers: AdapterResult<usize>) {
        let servers = servers.inspect_err(|error| tracing::debug!(%error, "the servers could not be read")).ok();
        let pause = servers.map_or(RETRY, |servers| PAUSE_PER_SERVER * u32::try_from(servers).unwrap_or(u32::MAX));
        (self.is_outdated, self.next_read) = (servers.is_none(), Instant::now() + pause);
    }
}
