//! Incrementally releases the rooms of expired or unregistered servers.
//!
//! Such a server may own tens of thousands of rooms. It is marked offline immediately, which ends its ownership. Its
//! rooms are then orphaned or disposed of in batches, so that no command stalls consensus. [`Registry::next_deadline`]
//! requests more commands until all rooms are done. The offline event is published last, so that subscribers find the
//! rooms ready to claim.

use super::{Registry, effects::Effects, limits, records::Leaving};
use crate::model::{EventKind, EventPayload, ServerId, ServerStatus};

impl Registry {
    /// Marks a server as offline and begins to free its rooms.
    pub(super) fn begin_handover(&mut self, effects: &mut Effects, server_id: &ServerId, leaving: Leaving) {
        self.withdraw_offers_to(effects, server_id, true);
        let offline_at = effects.now_ms.max(1);
        self.change_server(effects, server_id, |server| {
            server.registration.status = ServerStatus::Offline;
            server.offline_at = offline_at;
            server.leaving = Some(leaving);
        });
        self.leaving.insert(server_id.clone());
        self.combine_sleep_rules(effects);
        self.continue_handovers(effects);
    }

    /// Releases rooms of offline servers within this command's work budget.
    pub(super) fn continue_handovers(&mut self, effects: &mut Effects) {
        while let Some(server_id) = self.leaving.get_min().cloned() {
            let Some(server) = self.servers.get(&server_id).cloned() else {
                self.leaving.remove(&server_id);
                continue;
            };
            let Some(leaving) = server.leaving.clone() else {
                self.leaving.remove(&server_id);
                continue;
            };
            for number in &server.rooms {
                if !effects.has_budget() {
                    return;
                }
                effects.spend(1 + self.rooms.get(number).map_or(0, |room| room.seats.len()));
                if leaving.disposes && !self.is_lasting(*number) {
                    self.dispose_room(effects, *number, "its server was unregistered");
                } else {
                    self.orphan_room(effects, *number);
                }
            }
            self.leaving.remove(&server_id);
            self.change_server(effects, &server_id, |server| server.leaving = None);
            if leaving.disposes {
                self.remove_server(effects, &server_id);
            }
            if leaving.announces {
                let payload = EventPayload::Reason(limits::reason(&leaving.reason));
                effects.server_event(EventKind::ServerOffline, &server_id, payload);
            }
        }
    }
}
