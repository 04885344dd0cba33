//! The last packets of players who have missed the end of their seat. `ending_space.lua` has the same limits.
//!
//! The registry does not read these records. A room's server stores them shortly after the end, so the removal of a
//! room with seats leaves a *mark*, which tells a gateway that they may still come.

use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::{
    Format, Registry, Rejection, Reply,
    effects::{Effects, Outcome},
    records::Due,
};
use crate::model::RoomId;

/// The name of a room's mark. It has no bytes.
pub(crate) const ENDING_MARK: &str = "";
/// How long a mark is kept. It must outlast an election, or a failover of Redis.
pub(crate) const ENDING_MARK_MS: u64 = 10_000;
/// Size limit of all records, unless the quota leaves less.
pub(crate) const ENDINGS_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Size limit of one room's records.
pub(crate) const ROOM_ENDINGS_BYTES_MAX: u64 = ENDINGS_BYTES_MAX / 4;
/// What each record counts for, besides its bytes.
pub(crate) const ENDING_RECORD_BYTES: u64 = 256;
/// How many records one write displaces for each of those two limits, at most.
pub(crate) const ENDINGS_DISPLACED_MAX: u64 = 500;

/// How much of an ending a record has, by the end of its name. Beyond a limit, the oldest of the lowest rank goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EndingRank {
    Whole,
    /// Without the messages.
    State,
    /// Without the views either.
    Reason,
}

impl EndingRank {
    pub(crate) const ALL: [Self; 3] = [Self::Whole, Self::State, Self::Reason];

    pub(crate) fn of(name: &str) -> Self {
        Self::ALL.into_iter().rfind(|rank| name.ends_with(rank.suffix())).unwrap_or(Self::Whole)
    }

    pub(crate) fn suffix(self) -> &'static str {
        match self {
            Self::Whole => "",
            Self::State => ".state",
            Self::Reason => ".reason",
        }
    }
}

/// Records of one room, for one write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewEndings {
    /// The room, which need not exist any more.
    pub room_id: RoomId,
    /// The name and the bytes of each record. It replaces an earlier one of that name.
    pub records: Vec<(String, Bytes)>,
    /// How long they are kept.
    pub kept_ms: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct EndingRecord {
    bytes: Bytes,
    pub(super) deadline_ms: u64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Endings {
    pub(super) records: OrdMap<Arc<str>, EndingRecord>,
    all: Space,
    rooms: OrdMap<Arc<str>, Space>,
    /// The deadlines of marks. Unlike the registry's other deadlines, they cause no command when they pass.
    marks: OrdSet<(u64, Arc<str>)>,
}

/// The records that share a limit.
#[derive(Debug, Clone, Default)]
struct Space {
    bytes: u64,
    /// Their ranks, deadlines and keys.
    order: OrdSet<(EndingRank, u64, Arc<str>)>,
}

impl Space {
    fn add(&mut self, key: &Arc<str>, record: &EndingRecord) {
        self.bytes += counted_bytes(&record.bytes);
        self.order.insert((EndingRank::of(key), record.deadline_ms, Arc::clone(key)));
    }

    fn remove(&mut self, key: &Arc<str>, record: &EndingRecord) {
        self.bytes -= counted_bytes(&record.bytes);
        self.order.remove(&(EndingRank::of(key), record.deadline_ms, Arc::clone(key)));
    }
}

impl Registry {
    #[cfg(feature = "raft")]
    pub(crate) fn ending_bytes(&self) -> u64 {
        self.endings.all.bytes
    }

    pub(super) fn store_endings(&mut self, effects: &Effects, new: &NewEndings) -> Outcome {
        if self.format < Format::Tenth {
            return Err(Rejection::Invalid("this needs data format 10".to_owned()).into());
        }
        let growth: u64 = new.records.iter().map(|(_, bytes)| counted_bytes(bytes)).sum();
        let bytes_max = self.table_bytes_max().min(ENDINGS_BYTES_MAX);
        if self.format == Format::Tenth && self.endings.all.bytes + growth > bytes_max {
            return Err(Rejection::StoreFull.into());
        }
        let deadline_ms = effects.now_ms.saturating_add(new.kept_ms);
        for (name, bytes) in &new.records {
            // A copy, since a slice would keep the whole entry of the log.
            let bytes = Bytes::copy_from_slice(bytes);
            self.swap_ending(&key(&new.room_id, name), Some(EndingRecord { bytes, deadline_ms }));
        }
        if self.format >= Format::Eleventh {
            let room_fits = self.displace_endings(Some(&new.room_id), ROOM_ENDINGS_BYTES_MAX);
            if !(self.displace_endings(None, bytes_max) && room_fits) {
                for (name, _) in &new.records {
                    if name != ENDING_MARK && EndingRank::of(name) < EndingRank::Reason {
                        self.swap_ending(&key(&new.room_id, name), None);
                    }
                }
            }
        }
        Ok(Reply::Done)
    }

    /// Drops records of one room, or of any. Returns whether the rest is within the limit.
    fn displace_endings(&mut self, room_id: Option<&RoomId>, bytes_max: u64) -> bool {
        let next = |Endings { all, rooms, .. }: &Endings| {
            let space = room_id.map_or(Some(all), |room_id| rooms.get(room_id.as_str()))?;
            space.order.get_min().filter(|_| space.bytes > bytes_max).map(|(_, _, key)| Arc::clone(key))
        };
        for _ in 0..ENDINGS_DISPLACED_MAX {
            let Some(key) = next(&self.endings) else { return true };
            self.swap_ending(&key, None);
        }
        next(&self.endings).is_none()
    }

    pub(super) fn mark_ending(&mut self, effects: &Effects, room_id: &RoomId) {
        if self.format >= Format::Tenth {
            let mark = EndingRecord { bytes: Bytes::new(), deadline_ms: effects.now_ms.saturating_add(ENDING_MARK_MS) };
            self.swap_ending(&key(room_id, ENDING_MARK), Some(mark));
        }
    }

    pub(super) fn expire_ending_marks(&mut self, effects: &mut Effects) {
        while let Some((deadline_ms, key)) = self.endings.marks.get_min().cloned()
            && deadline_ms <= effects.now_ms
            && effects.has_budget()
        {
            effects.spend(1);
            self.swap_ending(&key, None);
        }
    }

    pub(super) fn swap_ending(&mut self, key: &Arc<str>, record: Option<EndingRecord>) {
        let room_id = key.split('\0').nth(1).unwrap_or_default();
        let mut of_room = self.endings.rooms.remove(room_id).unwrap_or_default();
        if let Some(old) = self.endings.records.remove(key) {
            self.endings.all.remove(key, &old);
            of_room.remove(key, &old);
            self.endings.marks.remove(&(old.deadline_ms, Arc::clone(key)));
            self.deadlines.remove(&(old.deadline_ms, Due::Ending(Arc::clone(key))));
        }
        if let Some(record) = record {
            if record.bytes.is_empty() {
                self.endings.marks.insert((record.deadline_ms, Arc::clone(key)));
            } else {
                self.endings.all.add(key, &record);
                of_room.add(key, &record);
                self.deadlines.insert((record.deadline_ms, Due::Ending(Arc::clone(key))));
            }
            self.endings.records.insert(Arc::clone(key), record);
        }
        if of_room.bytes > 0 {
            self.endings.rooms.insert(room_id.into(), of_room);
        }
    }

    pub(crate) fn ending(&self, room_id: &RoomId, name: &str, now_ms: u64) -> Option<Bytes> {
        let record = self.endings.records.get(&key(room_id, name))?;
        (record.deadline_ms > now_ms).then(|| record.bytes.clone())
    }
}

fn counted_bytes(bytes: &Bytes) -> u64 {
    if bytes.is_empty() { 0 } else { ENDING_RECORD_BYTES + bytes.len() as u64 }
}

/// No id has a zero byte, so this is the key of no other room, no call and no idempotency key.
fn key(room_id: &RoomId, name: &str) -> Arc<str> {
    format!("\0{room_id}\0{name}").into()
}
