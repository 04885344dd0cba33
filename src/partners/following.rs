//! Chooses the partners again whenever a server comes or goes.

use std::time::Duration;

use tokio::{
    sync::broadcast::{Receiver, error::TryRecvError},
    time::{Instant, sleep},
};

use super::{Attribute, Partners, choice::Member};
use crate::{
    adapter::{AdapterResult, EventItem, Freshness, server_list},
    model::{EventKind, EventPayload, ServerRegistration},
};

/// The shortest time between two reads of the list, for each server in it. So the registry gets as many reads a second
/// from a large fleet as from a small one.
const PAUSE_PER_SERVER: Duration = Duration::from_millis(5);
/// The time after a failed read.
const RETRY: Duration = Duration::from_millis(500);

impl Partners {
    pub(super) async fn follow_servers(self, mut events: Receiver<EventItem>) {
        loop {
            if let Ok(item) = events.recv().await {
                self.note(&item);
            }
            let servers = loop {
                self.note_waiting(&mut events);
                match self.read_servers().await {
                    Ok(servers) => break servers,
                    Err(error) => tracing::debug!(%error, "the servers could not be read to choose partners"),
                }
                sleep(RETRY).await;
            };
            sleep(PAUSE_PER_SERVER * u32::try_from(servers).unwrap_or(u32::MAX)).await;
        }
    }

    /// Reads the list and chooses from it. Returns its length.
    pub(super) async fn read_servers(&self) -> AdapterResult<usize> {
        let _in_order = self.inner.reading.lock().await;
        let servers = server_list(self.inner.manager.adapter().as_ref(), Freshness::Current).await?;
        let members = servers.iter().filter_map(Member::of).collect();
        let older = servers.iter().filter(|server| Attribute::of(&server.metadata).is_none());
        let older = older.map(ServerRegistration::server_epoch).collect();
        let mut roster = self.inner.roster.lock();
        roster.update_older(older, Instant::now());
        roster.update(members, Instant::now());
        self.choose(roster.own_partners());
        Ok(servers.len())
    }

    fn note_waiting(&self, events: &mut Receiver<EventItem>) {
        loop {
            match events.try_recv() {
                Ok(item) => self.note(&item),
                Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }

    fn note(&self, item: &EventItem) {
        let EventItem::Event(event) = item else { return };
        let (EventKind::ServerOffline, Some(server_id)) = (&event.kind, &event.server_id) else { return };
        let mut roster = self.inner.roster.lock();
        match &event.payload {
            EventPayload::Reason(reason) if reason == "unregistered" => roster.note_unregistered(server_id),
            _ => roster.note_expired(server_id, Instant::now()),
        }
    }

    fn choose(&self, members: Vec<Member>) {
        let before = self.inner.chosen.borrow().clone();
        let after: Vec<_> = members.into_iter().map(|member| self.partner(member)).collect();
        if before == after {
            return;
        }
        for partner in after.iter().filter(|partner| !before.contains(partner)) {
            tokio::spawn(partner.clone().stay_connected());
        }
        for partner in before.iter().filter(|partner| !after.contains(partner)) {
            partner.dismiss();
        }
        self.inner.chosen.send_replace(after);
    }
}
