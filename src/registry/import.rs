//! Stores an operator's snapshot of a room. One command does it all, so a crash leaves the old state or the new one.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    Evidence, Registry, Rejection, Reply, RetryBackoff,
    effects::{Effects, Outcome},
    limits,
    records::{Room, SnapshotMeta},
    rooms::PARKED_GRACE_MS,
};
use crate::model::{Epoch, EventKind, EventPayload, NewRoom, RoomId, RoomState, RoomType, RoomTypeSpec, ServerEpoch};

/// The record of a room that is imported.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RoomImport {
    /// The server that has checked the state.
    pub server: ServerEpoch,
    /// The room's id.
    pub room_id: RoomId,
    /// The registered type. A room that is replaced must have the same one.
    pub room_type: RoomType,
    /// The settings of a new room. A room that is replaced takes only the metadata.
    pub spec: RoomTypeSpec,
    /// Whether the room is closed to new players.
    pub is_locked: bool,
    /// Whether the state of an existing room may be replaced.
    pub may_replace: bool,
}

impl RoomImport {
    pub(crate) fn new_room(&self) -> NewRoom {
        let room = NewRoom::new(self.room_type.clone(), self.spec.clone());
        NewRoom { room_id: Some(self.room_id.clone()), state: RoomState::Live, ..room }
    }

    fn check_replacement(&self, room: &Room, version: u64) -> Result<(), Rejection> {
        let room_id = self.room_id.clone();
        if !self.may_replace || room.registration.room_type != self.room_type {
            return Err(Rejection::RoomExists(room_id));
        }
        match room.registration.snapshot_version {
            Some(kept) if version <= kept => Err(Rejection::SnapshotOutdated { room_id, offered: version, kept }),
            _ => Ok(()),
        }
    }
}

impl Registry {
    /// Parks a new or an existing room with this snapshot, under a new epoch. Its players keep their seats.
    pub(super) fn import_room(
        &mut self,
        effects: &mut Effects,
        import: &RoomImport,
        version: u64,
        bytes: &Bytes,
    ) -> Outcome {
        let new_room = import.new_room();
        limits::room(&new_room)?;
        limits::snapshot(bytes.len())?;
        let server = Arc::clone(self.registered_server(&import.server)?);
        if let Some(quota) = self.quota {
            quota.admit_import(self, import, bytes.len())?;
        }
        let number = match self.room_record(&import.room_id) {
            Some(room) => import.check_replacement(room, version).map(|()| room.number)?,
            None => self.make_room(effects, &server, &new_room)?,
        };
        let format = self.format;
        let epoch = Epoch(effects.index);
        let now_ms = effects.now_ms;
        self.keep_seats_for_next_owner(effects, number, PARKED_GRACE_MS);
        // No TTL: the room waits for a free place for as long as that takes.
        self.store_snapshot(effects, number, SnapshotMeta::new(effects, epoch, version, bytes, 0), bytes);
        self.change_room(effects, number, |room| {
            room.leave_owner(RoomState::Parked, now_ms);
            room.lived = true;
            room.details.is_unused = false;
            room.details.backoff = RetryBackoff::default();
            // The new state gets a run whatever the old one did. It stays on probation, in case it crashes too.
            if let Some(probation) = &mut room.details.probation {
                probation.record(format, epoch, Evidence::Innocent);
            }
            let record = &mut room.registration;
            record.epoch = epoch;
            record.failure = None;
            record.options = String::new();
            record.is_locked = import.is_locked;
            record.metadata = import.spec.metadata.clone();
        });
        let payload = EventPayload::Json(json!({ "imported": true }));
        effects.room_event(EventKind::RoomUpdated, None, &import.room_id, payload);
        Ok(Reply::Done)
    }
}
