//! Offers: a server offers one of its rooms to another server.
//!
//! An offer does not change the owner; the claim does, which is compare-and-set like any other. An
//! open offer counts against the target's capacity. It ends when the room is claimed, when it
//! expires, when either server goes offline, and when the target drains.

use serde_json::json;

use super::{
    Registry, Rejection, Reply,
    effects::{Effects, Outcome},
    limits,
    records::{Room, RoomNumber},
};
use crate::model::{
    EventKind, EventPayload, MigrationStage, RoomMigration, RoomOffer, RoomState, ServerId, ServerStatus,
};

/// Minimum time that seats are kept during a migration or failover, in milliseconds, so that players can reconnect.
pub(crate) const MOVE_GRACE_MS: u64 = 15_000;

impl Registry {
    pub(super) fn offer_room(&mut self, effects: &mut Effects, offer: &RoomOffer) -> Outcome {
        limits::offer(offer.ttl_ms)?;
        let number = self.owned_room(&offer.room)?;
        let Some(room) = self.rooms.get(&number) else {
            return Err(Rejection::RoomUnknown(offer.room.room_id.clone()).into());
        };
        check_snapshot(room, offer)?;
        let stage = self.offer_stage(room, &offer.target)?;
        let Some(from) = room.registration.server_id.clone() else {
            return Err(Rejection::RoomUnknown(offer.room.room_id.clone()).into());
        };
        let deadline_ms = effects.now_ms.saturating_add(offer.ttl_ms);
        let migration =
            RoomMigration { from: from.clone(), to: offer.target.clone(), stage, version: offer.version, deadline_ms };
        self.change_room(effects, number, |room| room.registration.migration = Some(migration));
        let payload = EventPayload::Json(json!({ "offeredTo": offer.target }));
        effects.room_event(EventKind::RoomUpdated, Some(&from), &offer.room.room_id, payload);
        Ok(Reply::Done)
    }

    /// Checks that the room may be offered to the `target` server, and returns the migration stage to record.
    fn offer_stage(&self, room: &Room, target: &ServerId) -> Result<MigrationStage, Rejection> {
        let registration = &room.registration;
        if registration.server_id.as_ref() == Some(target) {
            return Err(Rejection::Invalid(format!("server {target} has the room already: offer it to another one")));
        }
        let server = self.servers.get(target).filter(|server| server.registration.status != ServerStatus::Offline);
        let server = server.ok_or_else(|| Rejection::ServerUnknown(target.clone()))?;
        let returns = registration.migration.as_ref().is_some_and(|migration| match migration.stage {
            MigrationStage::Claimed => migration.from == *target,
            MigrationStage::Returned => migration.to == *target,
            MigrationStage::Offered => false,
        });
        if returns {
            return Ok(MigrationStage::Returned);
        }
        if !server.is_online() {
            return Err(Rejection::ServerDraining(target.clone()));
        }
        let room_type = &registration.room_type;
        if !server.registration.room_types.contains_key(room_type) {
            return Err(Rejection::TypeNotServed { server_id: target.clone(), room_type: room_type.clone() });
        }
        // Skip the capacity check for a repeated offer: the room already counts against the target's capacity.
        let offered = room.offer().is_some_and(|offer| offer.to == *target);
        if !offered && !server.has_capacity_left() {
            return Err(Rejection::ServerFull(target.clone()));
        }
        Ok(MigrationStage::Offered)
    }

    /// Ends an offer; the owner keeps the room.
    pub(super) fn withdraw_offer(&mut self, effects: &mut Effects, number: RoomNumber) {
        self.change_room(effects, number, |room| room.registration.migration = None);
        if let Some(room) = self.rooms.get(&number) {
            let registration = &room.registration;
            let owner = registration.server_id.as_ref();
            let room_id = &registration.room_id;
            effects.room_event(EventKind::RoomUpdated, owner, room_id, EventPayload::None);
        }
    }

    /// Withdraws the room offers made to a server. After a failed migration, a room is offered back to its former
    /// owner. These return offers are withdrawn only if `returns_too` is set.
    pub(super) fn withdraw_offers_to(&mut self, effects: &mut Effects, server_id: &ServerId, returns_too: bool) {
        let Some(server) = self.servers.get(server_id) else { return };
        for number in &server.offered.clone() {
            let stage = self.rooms.get(number).and_then(|room| room.offer()).map(|offer| offer.stage);
            if returns_too || stage == Some(MigrationStage::Offered) {
                self.withdraw_offer(effects, *number);
            }
        }
    }
}

fn check_snapshot(room: &Room, offer: &RoomOffer) -> Result<(), Rejection> {
    let room_id = || room.registration.room_id.clone();
    if room.registration.state != RoomState::Live {
        return Err(Rejection::Invalid(format!("room {} is not live yet: wait until it is", room_id())));
    }
    match &room.snapshot {
        None => Err(Rejection::SnapshotMissing(room_id())),
        Some(kept) if kept.version != offer.version => {
            Err(Rejection::SnapshotOutdated { room_id: room_id(), offered: offer.version, kept: kept.version })
        }
        Some(_) => Ok(()),
    }
}
