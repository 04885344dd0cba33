//! Operations on servers: register, change, expire and unregister. Their rooms are orphaned or disposed of with them.

use std::sync::Arc;

use super::{
    Format, Registry, Rejection, Reply,
    effects::{Effects, Outcome, Refusal},
    limits,
    records::{Leaving, Server},
};
use crate::model::{
    Epoch, EventKind, EventPayload, NewServer, ServerEpoch, ServerId, ServerRegistration, ServerStatus, ServerUpdate,
};

impl Registry {
    pub(super) fn register_server(&mut self, effects: &mut Effects, server: &NewServer) -> Outcome {
        limits::server(server)?;
        let server_id = &server.server_id;
        if let Some(record) = self.servers.get(server_id).map(|record| &record.registration) {
            let taken =
                record.status != ServerStatus::Offline && record.node_id.0 != 0 && record.node_id != server.node_id;
            if taken {
                return Err(Rejection::ServerIdTaken(server_id.clone()).into());
            }
        }
        self.take_offline(effects, server_id, "it registered anew");
        if self.servers.get(server_id).is_some_and(|server| server.leaving.is_some()) {
            return Err(Rejection::ServerLeaving(server_id.clone()).into());
        }
        let epoch = Epoch(effects.index);
        self.put_server(effects, Server::new(ServerRegistration::new(server, epoch, effects.now_ms), 0));
        self.combine_sleep_rules(effects);
        effects.server_event(EventKind::ServerOnline, server_id, EventPayload::None);
        Ok(Reply::Epoch(epoch))
    }

    pub(super) fn unregister_server(&mut self, effects: &mut Effects, server: &ServerEpoch) -> Outcome {
        let server_id = &server.server_id;
        let Some(record) = self.servers.get(server_id) else { return Ok(Reply::Done) };
        if record.registration.epoch != server.epoch {
            return Err(Refusal::Fenced(record.registration.epoch));
        }
        let was_offline = record.registration.status == ServerStatus::Offline;
        if self.format >= Format::Second {
            let leaving = Leaving { reason: "unregistered".to_owned(), disposes: true, announces: !was_offline };
            self.begin_handover(effects, server_id, leaving);
            return Ok(Reply::Done);
        }
        let rooms = record.rooms.clone();
        self.withdraw_offers_to(effects, server_id, true);
        for number in &rooms {
            self.dispose_room(effects, *number, "its server was unregistered");
        }
        self.remove_server(effects, server_id);
        if !was_offline {
            let payload = EventPayload::Reason("unregistered".to_owned());
            effects.server_event(EventKind::ServerOffline, server_id, payload);
        }
        Ok(Reply::Done)
    }

    pub(super) fn update_server(
        &mut self,
        effects: &mut Effects,
        server: &ServerEpoch,
        update: &ServerUpdate,
    ) -> Outcome {
        limits::server_update(update)?;
        if update.status == Some(ServerStatus::Offline) {
            let problem = "a server cannot call itself offline: unregister it, or let its lease end";
            return Err(Rejection::Invalid(problem.to_owned()).into());
        }
        let before = self.registered_server(server)?.registration.status;
        self.change_server(effects, &server.server_id, |server| {
            let registration = &mut server.registration;
            registration.status = update.status.unwrap_or(registration.status);
            registration.capacity = update.capacity.unwrap_or(registration.capacity);
            if let Some(metadata) = &update.metadata {
                registration.metadata = metadata.clone();
            }
            if let Some(room_types) = &update.room_types {
                registration.room_types.clone_from(room_types);
            }
        });
        self.combine_sleep_rules(effects);
        if update.status == Some(ServerStatus::Draining) {
            self.withdraw_offers_to(effects, &server.server_id, false);
        }
        match update.status {
            Some(ServerStatus::Draining) if before != ServerStatus::Draining => {
                effects.server_event(EventKind::ServerDraining, &server.server_id, EventPayload::None);
            }
            Some(ServerStatus::Online) if before != ServerStatus::Online => {
                effects.server_event(EventKind::ServerOnline, &server.server_id, EventPayload::None);
            }
            _ => {}
        }
        Ok(Reply::Done)
    }

    pub(super) fn expire_server(&mut self, effects: &mut Effects, server: &ServerEpoch, reason: &str) {
        let record = self.servers.get(&server.server_id);
        if record.is_some_and(|record| record.registration.epoch == server.epoch) {
            self.take_offline(effects, &server.server_id, reason);
        }
    }

    /// Marks a server as offline and orphans its rooms, unless it is offline already.
    fn take_offline(&mut self, effects: &mut Effects, server_id: &ServerId, reason: &str) {
        let Some(server) = self.servers.get(server_id) else { return };
        if server.registration.status == ServerStatus::Offline {
            return;
        }
        if self.format >= Format::Second {
            let leaving = Leaving { reason: limits::reason(reason), disposes: false, announces: true };
            return self.begin_handover(effects, server_id, leaving);
        }
        let rooms = server.rooms.clone();
        self.withdraw_offers_to(effects, server_id, true);
        for number in &rooms {
            self.orphan_room(effects, *number);
        }
        let offline_at = effects.now_ms.max(1);
        self.change_server(effects, server_id, |server| {
            server.registration.status = ServerStatus::Offline;
            server.offline_at = offline_at;
        });
        let payload = EventPayload::Reason(limits::reason(reason));
        effects.server_event(EventKind::ServerOffline, server_id, payload);
    }

    /// Whether a server's lease or registration has ended.
    pub(super) fn is_gone(&self, server_id: &ServerId) -> bool {
        self.servers.get(server_id).is_none_or(|server| server.registration.status == ServerStatus::Offline)
    }

    /// Returns the server if its epoch is current and it is online or draining.
    pub(super) fn registered_server(&self, server: &ServerEpoch) -> Result<&Arc<Server>, Refusal> {
        let unknown = || Rejection::ServerUnknown(server.server_id.clone());
        let record = self.servers.get(&server.server_id).ok_or_else(unknown)?;
        if record.registration.epoch != server.epoch {
            return Err(Refusal::Fenced(record.registration.epoch));
        }
        if record.registration.status == ServerStatus::Offline {
            return Err(unknown().into());
        }
        Ok(record)
    }

    /// Like `registered_server`, but the server must be online and have capacity for another room.
    pub(super) fn server_with_capacity(&self, server: &ServerEpoch) -> Result<&Arc<Server>, Refusal> {
        let record = self.registered_server(server)?;
        if !record.is_online() {
            return Err(Rejection::ServerDraining(server.server_id.clone()).into());
        }
        if !record.has_capacity_left() {
            return Err(Rejection::ServerFull(server.server_id.clone()).into());
        }
        Ok(record)
    }
}
