//! Sleeping rooms, which servers do not claim automatically.

use super::{
    Format, Registry, Rejection, Reply,
    effects::{Effects, Outcome},
    records::RoomNumber,
};
use crate::model::{
    EventKind, EventPayload, RoomEpoch, RoomPhase, RoomState, RoomType, ServerEpoch, ServerStatus, Sleep,
    expiry::SLEEP_OVER,
};

impl Registry {
    /// Puts an empty room to sleep. The command is rejected unless `version` is the latest snapshot's version. A newer
    /// snapshot may contain a new timer, so the wake-up time in `sleep` could be wrong.
    pub(super) fn put_to_sleep(
        &mut self,
        effects: &mut Effects,
        room: &RoomEpoch,
        version: u64,
        sleep: Sleep,
        wall_ms: Option<u64>,
    ) -> Outcome {
        let number = self.owned_room(room)?;
        let record = self.rooms.get(&number).map(|room| &room.registration);
        let Some(record) = record.filter(|record| record.seat_count == 0 && record.snapshot_version == Some(version))
        else {
            return Err(Rejection::Invalid(format!("room {} is in use: it cannot sleep", room.room_id)).into());
        };
        let has_rule = self.sleeping_types.contains_key(&record.room_type);
        let sleep = Sleep { ttl_ms: sleep.ttl_ms.filter(|_| !has_rule), ..sleep };
        let owner = record.server_id.clone();
        let now_ms = effects.now_ms;
        if let Some(wall_ms) = wall_ms.filter(|_| self.format >= Format::Ninth) {
            self.wall_lead_ms = wall_ms.wrapping_sub(now_ms).cast_signed();
        }
        self.change_room(effects, number, |room| {
            room.leave_owner(RoomState::Parked, now_ms);
            room.registration.options = sleep.note();
            room.registration.failure = None;
            // The map is already empty, but only `clear` releases its memory.
            room.seats.clear();
        });
        effects.room_event(EventKind::RoomUpdated, owner.as_ref(), &room.room_id, EventPayload::None);
        Ok(Reply::Done)
    }

    /// Deletes a room that has slept for its time. If its timer is due, the room only waits for a server to wake it, so
    /// that time starts again.
    pub(super) fn expire_sleeping_room(&mut self, effects: &mut Effects, number: RoomNumber) {
        // Timers follow the wall clock. Cluster time falls behind it at elections and in downtimes.
        let wall_ms = effects.now_ms.saturating_add_signed(self.wall_lead_ms);
        let phase = self.rooms.get(&number).map(|room| room.registration.phase());
        let is_due = matches!(phase, Some(RoomPhase::Asleep(Sleep { wakes_at: Some(at), .. })) if at <= wall_ms);
        if is_due && self.format >= Format::Ninth {
            let now_ms = effects.now_ms;
            self.change_room(effects, number, |room| room.ownerless_since = now_ms);
        } else {
            self.dispose_room(effects, number, SLEEP_OVER);
        }
    }

    /// Handles the end of the TTL in a room's sleep note. That TTL applies only on a custom backend, whose servers
    /// cannot declare a rule for the type.
    pub(super) fn expire_by_note(&mut self, effects: &mut Effects, number: RoomNumber, sleep: Sleep) {
        let Some(room) = self.rooms.get(&number) else { return };
        let room_type = &room.registration.room_type;
        let is_served = self
            .servers()
            .any(|server| server.status != ServerStatus::Offline && server.room_types.contains_key(room_type));
        let ttl_ms = match (self.sleeping_types.contains_key(room_type), is_served) {
            (true, _) => None,
            (false, true) => return self.expire_sleeping_room(effects, number),
            // Check again after growing pauses whether the type has a server.
            (false, false) => Some(effects.now_ms.saturating_sub(room.ownerless_since).saturating_mul(2)),
        };
        self.change_room(effects, number, |room| room.registration.options = Sleep::new(sleep.wakes_at, ttl_ms).note());
    }

    /// Whether a room is saved and its type sleeps. Only its game or an operator may delete such a room.
    pub(super) fn is_lasting(&self, number: RoomNumber) -> bool {
        let saved = self.rooms.get(&number).filter(|room| room.snapshot.is_some());
        self.format >= Format::Eighth && saved.is_some_and(|room| self.type_sleeps(&room.registration.room_type))
    }

    /// Wakes a sleeping room for a join. The calling server becomes the owner, provided that it can run the room.
    pub(super) fn wake_for_seat(&mut self, effects: &mut Effects, number: RoomNumber, caller: &ServerEpoch) {
        let record = self.rooms.get(&number).map(|room| &room.registration);
        let Some(record) = record.filter(|record| record.is_asleep() && !record.is_locked) else { return };
        let server = self.server_with_capacity(caller).ok();
        if let Some(server) =
            server.filter(|server| server.registration.room_types.contains_key(&record.room_type)).cloned()
        {
            self.take_over(effects, number, &server);
        }
    }

    /// Returns the sleeping rooms of a type whose timer is due by `wall_ms`, earliest first.
    pub(crate) fn due_rooms(&self, room_type: &RoomType, wall_ms: u64) -> impl Iterator<Item = RoomEpoch> {
        let asleep = self.types.get(room_type).into_iter().flat_map(|of_type| &of_type.asleep);
        let due = asleep.take_while(move |(wakes_at, _)| *wakes_at <= wall_ms);
        due.filter_map(|(_, number)| Some(self.rooms.get(number)?.registration.room_epoch()))
    }

    /// Returns the number of rooms that sleep.
    pub fn sleeping_room_count(&self) -> usize {
        self.types.values().map(|of_type| of_type.asleep.len()).sum()
    }
}
