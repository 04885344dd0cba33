//! Counts the bytes that the registry stores, and refuses growth beyond a quota.
//!
//! Every node must refuse the same commands, so the sizes here are part of the data format. They depend on no disk and
//! on no encoder.

use super::{
    Registry, Rejection, RoomImport,
    internal::StoreQuota,
    limits::metadata_bytes,
    records::{Room, RoomSizes},
};
use crate::model::{RoomType, ServerStatus};

/// Approximate size of a room's record, without its id and metadata.
const ROOM_BYTES: u64 = 224;
/// Approximate size of a seat's or a lock's record.
const SMALL_RECORD_BYTES: u64 = 128;
/// A node keeps about four times as many copies of a record as of a room's snapshot.
const RECORD_WEIGHT: u64 = 4;
/// A snapshot grows only if it needs another unit of this size. Otherwise one more digit would keep a room from sleeping.
const GROWTH_UNIT: u64 = 1024;
/// The least space for matches under a derived quota, which one voter's full disk can bring close to zero.
const MARGIN_MIN: u64 = 16 * 1024 * 1024;

/// How much of a quota is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StoreLevel {
    Ample,
    /// From 80%: operators are warned.
    Filling,
    /// From 90%: new rooms that can sleep are refused.
    Full,
}

impl StoreLevel {
    pub(crate) fn of(stored_bytes: u64, quota_bytes: u64) -> Self {
        match stored_bytes.saturating_mul(10).checked_div(quota_bytes) {
            Some(..8) => Self::Ample,
            Some(8) => Self::Filling,
            _ => Self::Full,
        }
    }
}

impl RoomSizes {
    fn of(room: &Room) -> Self {
        let record = &room.registration;
        // The id is also the record's key.
        let id_bytes = 2 * record.room_id.as_str().len() as u64;
        Self { snapshots: snapshot_size(room), records: ROOM_BYTES + id_bytes + metadata_bytes(&record.metadata) }
    }

    fn weighted(self) -> u64 {
        self.snapshots.saturating_add(RECORD_WEIGHT * self.records)
    }
}

impl Registry {
    /// The total size of all rooms' snapshots, in constant time.
    pub(crate) fn snapshot_bytes(&self) -> u64 {
        self.sizes.snapshots
    }

    /// The approximate size of the records of all rooms, seats, locks, calls and keys, without a scan.
    pub(crate) fn record_bytes(&self) -> u64 {
        self.sizes.records
            + self.backlog.bytes()
            + self.keys.bytes
            + SMALL_RECORD_BYTES * (self.seat_rooms.len() + self.locks.len()) as u64
    }

    /// The bytes that count against the quota.
    pub(crate) fn stored_bytes(&self) -> u64 {
        RoomSizes { snapshots: self.snapshot_bytes(), records: self.record_bytes() }.weighted()
    }

    /// Adds a room to the totals, or subtracts it.
    pub(super) fn count_room(&mut self, room: &Room, combine: fn(u64, u64) -> u64) {
        let own = RoomSizes::of(room);
        let of_type = self.types.get_mut(&room.registration.room_type).map(|of_type| &mut of_type.sizes);
        for total in of_type.into_iter().chain([&mut self.sizes]) {
            total.snapshots = combine(total.snapshots, own.snapshots);
            total.records = combine(total.records, own.records);
        }
    }

    /// The total of the types that do not sleep.
    fn short_lived_bytes(&self) -> u64 {
        let types = self.types.iter().filter(|(room_type, _)| !self.type_sleeps(room_type));
        types.map(|(_, of_type)| of_type.sizes.weighted()).sum()
    }

    /// The quota that the log has set.
    pub(crate) fn quota(&self) -> Option<StoreQuota> {
        self.quota
    }
}

impl StoreQuota {
    /// Whether this quota would refuse an operation. An operation with another fault gets that rejection when applied.
    pub(crate) fn refuses(self, registry: &Registry, operation: &super::Operation) -> bool {
        use super::{InternalOperation, Operation};
        let refuses_room = |room: &crate::model::NewRoom| {
            self.admit_room(registry, &room.room_type).is_err()
                && room.room_id.as_ref().is_none_or(|room_id| registry.room_record(room_id).is_none())
        };
        match operation {
            Operation::SaveSnapshot { room, version, bytes, .. } => {
                let owned = registry.owned_room(room).ok().and_then(|number| registry.rooms.get(&number));
                let older = owned.filter(|room| room.registration.snapshot_version < Some(*version));
                older.is_some_and(|room| self.admit_save(registry, room, bytes.len()).is_err())
            }
            Operation::RegisterRoom { room, .. } => refuses_room(room),
            Operation::Internal(InternalOperation::RegisterUnusedRoom(_, room)) => refuses_room(room),
            Operation::Internal(InternalOperation::ImportRoom { import, bytes, .. }) => {
                self.admit_import(registry, import, bytes.len()).is_err()
            }
            _ => false,
        }
    }

    /// Always admits a room that cannot sleep, because the servers' capacity limits the number of those.
    pub(super) fn admit_room(self, registry: &Registry, room_type: &RoomType) -> Result<(), Rejection> {
        let level = StoreLevel::of(registry.stored_bytes(), self.bytes);
        admit_if(level < StoreLevel::Full || !registry.type_sleeps(room_type))
    }

    pub(super) fn admit_save(self, registry: &Registry, room: &Room, bytes: usize) -> Result<(), Rejection> {
        let before = snapshot_size(room);
        let after = bytes as u64;
        let growth = after.saturating_sub(before);
        let excess = registry.stored_bytes().saturating_add(growth).saturating_sub(self.bytes);
        if excess == 0 || after.div_ceil(GROWTH_UNIT) <= before.div_ceil(GROWTH_UNIT) {
            return Ok(());
        }
        // A server can always stop without a loss, and matches go on however much the sleeping rooms take.
        let margin = (self.bytes / 10).max(if self.is_stated { 0 } else { MARGIN_MIN });
        let record = &room.registration;
        let owner = record.server_id.as_ref().and_then(|owner| registry.servers.get(owner));
        let is_draining = owner.is_some_and(|owner| owner.registration.status == ServerStatus::Draining);
        let is_short_lived = !registry.type_sleeps(&record.room_type);
        admit_if(is_draining || (is_short_lived && registry.short_lived_bytes() + growth <= margin))
    }

    pub(super) fn admit_import(self, registry: &Registry, import: &RoomImport, bytes: usize) -> Result<(), Rejection> {
        if let Some(room) = registry.room_record(&import.room_id) {
            return self.admit_save(registry, room, bytes);
        }
        self.admit_room(registry, &import.room_type)?;
        admit_if(registry.stored_bytes().saturating_add(bytes as u64) <= self.bytes)
    }
}

fn admit_if(fits: bool) -> Result<(), Rejection> {
    if fits { Ok(()) } else { Err(Rejection::StoreFull) }
}

fn snapshot_size(room: &Room) -> u64 {
    room.snapshot.as_ref().map_or(0, |snapshot| snapshot.size)
}
