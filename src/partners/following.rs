//! Chooses the partners again whenever a server joins or leaves the cluster.

use tokio::time::Instant;

use super::{Attribute, Partners, choice::Member};
use crate::{
    adapter::{AdapterResult, Freshness},
    manager::{ServerChange, ServerChanges},
    model::{DistributedEvent, EventKind, EventPayload, ServerRegistration},
    util::task::spawn,
};

impl Partners {
    pub(super) async fn follow_servers(self, mut changes: ServerChanges) {
        loop {
            match changes.next().await {
                ServerChange::Event(event) => self.note(&event),
                ServerChange::ReadDue => changes.was_read(self.read_servers().await),
            }
        }
    }

    /// Reads the server list and updates the partners. Returns the number of servers.
    pub(super) async fn read_servers(&self) -> AdapterResult<usize> {
        let _in_order = self.inner.reading.lock().await;
        let servers = self.inner.manager.adapter().server_list(Freshness::Current).await?;
        let members = servers.iter().filter_map(Member::of).collect();
        let loners = servers.iter().filter(|server| Attribute::of(&server.metadata).is_none());
        let loners = loners.map(ServerRegistration::server_epoch).collect();
        let mut roster = self.inner.roster.lock();
        roster.update_loners(loners, Instant::now());
        roster.update(members, Instant::now());
        self.choose(roster.own_partners());
        Ok(servers.len())
    }

    fn note(&self, event: &DistributedEvent) {
        let EventKind::ServerOffline = &event.kind else { return };
        let Some(server_id) = &event.server_id else { return };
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
            spawn(partner.clone().stay_connected(self.inner.manager.clone()));
        }
        for partner in before.iter().filter(|partner| !after.contains(partner)) {
            partner.dismiss();
        }
        self.inner.chosen.send_replace(after);
    }
}
