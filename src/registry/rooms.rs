//! Operations on rooms by their owners: register, change and dispose of a room.

use std::sync::Arc;

use imbl::OrdMap;
use serde_json::json;

use super::{
    Format, Registry, Rejection, Reply, RoomDetails,
    details::RoomSettings,
    effects::{Effects, Outcome, Refusal},
    limits,
    records::{Room, RoomNumber, Server},
};
use crate::model::{
    Epoch, EventKind, EventPayload, NewRoom, RoomEpoch, RoomId, RoomRegistration, RoomState, RoomType, RoomUpdate,
    ServerEpoch,
};

/// Maximum bytes of the room type in a generated id. Leaves space for a dash and 13 digits.
const TYPE_IN_NAME_BYTES_MAX: usize = 100;
/// Minimum time that seats are kept after an owner parks its room, in milliseconds, in formats 5 to 7.
pub(super) const PARKED_GRACE_MS: u64 = 60_000;

impl Registry {
    pub(super) fn register_room(&mut self, effects: &mut Effects, server: &ServerEpoch, room: &NewRoom) -> Outcome {
        limits::room(room)?;
        if !matches!(room.state, RoomState::Creating | RoomState::Live) {
            return Err(
                Rejection::Invalid("a new room is creating or live: register it as one of these".to_owned()).into()
            );
        }
        let owner = Arc::clone(self.server_with_capacity(server)?);
        if let Some(room_id) = &room.room_id
            && self.room_number(room_id).is_some()
        {
            return Err(Rejection::RoomExists(room_id.clone()).into());
        }
        let number = self.make_room(effects, &owner, room)?;
        self.room_reply(number)
    }

    pub(super) fn unregister_room(&mut self, effects: &mut Effects, room: &RoomEpoch, reason: &str) -> Outcome {
        if self.room_number(&room.room_id).is_some() {
            let number = self.owned_room(room)?;
            if self.rooms.get(&number).is_some_and(|room| !room.seats.is_empty()) {
                self.mark_ending(effects, &room.room_id);
            }
            self.dispose_room(effects, number, reason);
        }
        Ok(Reply::Done)
    }

    pub(super) fn update_room(&mut self, effects: &mut Effects, room: &RoomEpoch, update: &RoomUpdate) -> Outcome {
        let number = self.owned_room(room)?;
        self.check_room_update(number, update)?;
        if update.state == Some(RoomState::Parked) {
            let at_least_ms = if self.format >= Format::Fifth { PARKED_GRACE_MS } else { 0 };
            self.keep_seats_for_next_owner(effects, number, at_least_ms);
            self.interrupt_attempt(effects, number);
        } else if update.state == Some(RoomState::Live) {
            self.restart_grace(effects, number);
        }
        let Some(before) = self.rooms.get(&number).map(|room| room.registration.clone()) else {
            return Err(Rejection::RoomUnknown(room.room_id.clone()).into());
        };
        let now_ms = effects.now_ms;
        self.change_room(effects, number, |room| change_registration(room, update, now_ms));
        if update.max_players.is_some() && self.format >= Format::Eighth {
            self.change_room(effects, number, |room| room.details.settings.keep_max_players());
        }
        announce_update(effects, &before, update);
        Ok(Reply::Done)
    }

    fn check_room_update(&self, number: RoomNumber, update: &RoomUpdate) -> Result<(), Rejection> {
        let Some(room) = self.rooms.get(&number) else { return Ok(()) };
        if let Some(metadata) = &update.metadata {
            limits::metadata("the room's metadata", metadata)?;
        }
        if let Some(max_players) = update.max_players {
            limits::max_players(max_players)?;
            let taken = room.registration.seat_count;
            if max_players < taken {
                let problem = format!("max_players is {max_players}, but {taken} seats are taken: free seats first");
                return Err(Rejection::Invalid(problem));
            }
        }
        match update.state {
            None | Some(RoomState::Live) => Ok(()),
            Some(RoomState::Parked) if room.snapshot.is_some() => Ok(()),
            Some(RoomState::Parked) => Err(Rejection::SnapshotMissing(room.registration.room_id.clone())),
            Some(RoomState::Creating | RoomState::Orphaned) => {
                Err(Rejection::Invalid("an owner makes its room live or parked, nothing else".to_owned()))
            }
        }
    }

    /// Creates a room on `owner`, which the caller must have validated.
    pub(super) fn make_room(
        &mut self,
        effects: &mut Effects,
        owner: &Arc<Server>,
        room: &NewRoom,
    ) -> Result<RoomNumber, Rejection> {
        if let Some(quota) = self.quota {
            quota.admit_room(self, &room.room_type)?;
        }
        let number = effects.index;
        let room_id = match &room.room_id {
            Some(room_id) => room_id.clone(),
            None => self.room_name(&room.room_type, number)?,
        };
        let lived = room.state == RoomState::Live;
        let registration =
            RoomRegistration::new(room_id, room, &owner.registration, Epoch(effects.index), effects.now_ms);
        let payload = EventPayload::Json(json!({ "roomType": room.room_type, "state": room.state }));
        let owner_id = Some(&owner.registration.server_id);
        effects.room_event(EventKind::RoomCreated, owner_id, &registration.room_id, payload);
        let mut details = RoomDetails::default();
        if self.format >= Format::Eighth {
            details.settings = RoomSettings::of_new(room, owner);
        }
        self.insert_room(
            effects,
            Room {
                number,
                registration,
                grace_ms: room.spec.reconnect_grace_ms,
                ownerless_since: 0,
                last_server: None,
                lived,
                snapshot: None,
                details,
                seats: OrdMap::new(),
            },
        );
        Ok(number)
    }

    /// Generates a unique room id that ends in the command's index. Appends `_` if a server has already chosen that id.
    fn room_name(&self, room_type: &RoomType, number: RoomNumber) -> Result<RoomId, Rejection> {
        let end = room_type.as_str().floor_char_boundary(TYPE_IN_NAME_BYTES_MAX);
        let mut name = format!("{}-{}", &room_type.as_str()[..end], base36(number));
        loop {
            let room_id = RoomId::new(&name).map_err(|error| Rejection::Invalid(error.to_string()))?;
            if self.room_number(&room_id).is_none() {
                return Ok(room_id);
            }
            name.push('_');
        }
    }

    /// Removes a room with its seats and its snapshot.
    pub(super) fn dispose_room(&mut self, effects: &mut Effects, number: RoomNumber, reason: &str) {
        let Some(room) = self.rooms.get(&number) else { return };
        for seat_id in room.seats.clone().keys() {
            self.free_seat(effects, number, *seat_id);
        }
        self.drop_snapshot_bytes(effects, number);
        let Some(room) = self.remove_room(effects, number) else { return };
        self.report_end(&room, reason, effects.now_ms);
        let owner = room.registration.server_id.as_ref().or(room.last_server.as_ref());
        let payload = EventPayload::Reason(limits::reason(reason));
        effects.room_event(EventKind::RoomDisposed, owner, &room.registration.room_id, payload);
    }

    /// Returns the room's number if the given epoch is that of the room's current owner.
    pub(super) fn owned_room(&self, room: &RoomEpoch) -> Result<RoomNumber, Refusal> {
        let Some(record) = self.room_record(&room.room_id) else {
            return Err(Rejection::RoomUnknown(room.room_id.clone()).into());
        };
        let registration = &record.registration;
        match &registration.server_id {
            None => Err(Refusal::Fenced(Epoch(0))),
            Some(_) if registration.epoch != room.epoch => Err(Refusal::Fenced(registration.epoch)),
            // The owner is offline. Its rooms are orphaned in batches, and this room has not been processed yet.
            Some(owner) if self.is_gone(owner) => Err(Refusal::Fenced(Epoch(0))),
            Some(_) => Ok(record.number),
        }
    }

    pub(super) fn room_reply(&self, number: RoomNumber) -> Outcome {
        let room = self.rooms.get(&number).ok_or(Refusal::Fenced(Epoch(0)))?;
        Ok(Reply::Room(Box::new(room.registration.clone())))
    }
}

fn change_registration(room: &mut Room, update: &RoomUpdate, now_ms: u64) {
    let registration = &mut room.registration;
    registration.is_locked = update.is_locked.unwrap_or(registration.is_locked);
    registration.max_players = update.max_players.unwrap_or(registration.max_players);
    registration.updated_at = now_ms;
    if let Some(metadata) = &update.metadata {
        registration.metadata = metadata.clone();
    }
    match update.state {
        Some(RoomState::Live) => {
            registration.state = RoomState::Live;
            registration.options = String::new();
            registration.migration = None;
            registration.failure = None;
            room.lived = true;
        }
        Some(RoomState::Parked) => room.leave_owner(RoomState::Parked, now_ms),
        _ => {}
    }
}

fn announce_update(effects: &mut Effects, before: &RoomRegistration, update: &RoomUpdate) {
    let owner = before.server_id.as_ref();
    let room_id = &before.room_id;
    let lock_changed = update.is_locked.filter(|locked| *locked != before.is_locked);
    if let Some(locked) = lock_changed {
        let kind = if locked { EventKind::RoomLocked } else { EventKind::RoomUnlocked };
        effects.room_event(kind, owner, room_id, EventPayload::None);
    }
    if update.metadata.is_some() || update.max_players.is_some() || update.state.is_some() {
        effects.room_event(EventKind::RoomUpdated, owner, room_id, EventPayload::None);
    }
}

/// Formats a number in base 36, for use in room ids.
pub(super) fn base36(mut number: u64) -> String {
    const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
    let mut reversed = Vec::new();
    loop {
        reversed.push(char::from(DIGITS[(number % 36) as usize]));
        number /= 36;
        if number == 0 {
            return reversed.into_iter().rev().collect();
        }
    }
}
