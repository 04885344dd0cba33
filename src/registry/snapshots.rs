//! Metadata of rooms' snapshots. The bytes are passed on to the store and are not kept here.

use bytes::Bytes;

use super::{
    Change, Registry, Rejection, Reply,
    effects::{Effects, Outcome},
    limits,
    records::{RoomNumber, SnapshotMeta},
};
use crate::model::{Epoch, RoomEpoch};

impl Registry {
    pub(super) fn save_snapshot(
        &mut self,
        effects: &mut Effects,
        room: &RoomEpoch,
        version: u64,
        bytes: &Bytes,
        ttl_ms: u64,
    ) -> Outcome {
        limits::snapshot(bytes.len())?;
        let number = self.owned_room(room)?;
        if let Some(kept) = self.kept_snapshot(number)
            && version <= kept.version
        {
            let room_id = room.room_id.clone();
            let kept = kept.version;
            return Err(Rejection::SnapshotOutdated { room_id, offered: version, kept }.into());
        }
        if let Some(quota) = self.quota
            && let Some(record) = self.rooms.get(&number)
        {
            quota.admit_save(self, record, bytes.len())?;
        }
        self.store_snapshot(effects, number, SnapshotMeta::new(effects, room.epoch, version, bytes, ttl_ms), bytes);
        Ok(Reply::Done)
    }

    /// Replaces a room's snapshot. The caller has checked the rules.
    pub(super) fn store_snapshot(
        &mut self,
        effects: &mut Effects,
        number: RoomNumber,
        snapshot: SnapshotMeta,
        bytes: &Bytes,
    ) {
        let Some(room_id) = self.rooms.get(&number).map(|room| room.registration.room_id.clone()) else { return };
        self.drop_snapshot_bytes(effects, number);
        self.change_room(effects, number, |room| {
            room.registration.snapshot_version = Some(snapshot.version);
            room.snapshot = Some(snapshot);
        });
        effects.change(Change::SnapshotSaved { room_id, index: effects.index, bytes: bytes.clone() });
    }

    pub(super) fn delete_snapshot(&mut self, effects: &mut Effects, room: &RoomEpoch) -> Outcome {
        let number = self.owned_room(room)?;
        if self.kept_snapshot(number).is_some() {
            self.drop_snapshot_bytes(effects, number);
            self.change_room(effects, number, |room| {
                room.registration.snapshot_version = None;
                room.snapshot = None;
            });
        }
        Ok(Reply::Done)
    }

    /// Tells the store that the bytes of a room's current snapshot are no longer needed.
    pub(super) fn drop_snapshot_bytes(&self, effects: &mut Effects, number: RoomNumber) {
        let Some(room) = self.rooms.get(&number) else { return };
        if let Some(snapshot) = &room.snapshot {
            let room_id = room.registration.room_id.clone();
            effects.change(Change::SnapshotDropped { room_id, index: snapshot.index });
        }
    }

    fn kept_snapshot(&self, number: RoomNumber) -> Option<&SnapshotMeta> {
        self.rooms.get(&number)?.snapshot.as_ref()
    }
}

impl SnapshotMeta {
    /// Describes a snapshot that the current command saves.
    pub(super) fn new(effects: &Effects, epoch: Epoch, version: u64, bytes: &Bytes, ttl_ms: u64) -> Self {
        let size = bytes.len() as u64;
        let crc32 = crc32fast::hash(bytes);
        Self { version, epoch, size, crc32, index: effects.index, saved_at: effects.now_ms, ttl_ms }
    }
}
