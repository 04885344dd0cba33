//! The last packets of players who have missed the end of their seat. `endings.lua` has the same rules, without the
//! size limit.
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
const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// What each record counts for, besides its bytes.
const RECORD_BYTES: u64 = 256;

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
    bytes: u64,
    /// The deadlines of marks. Unlike the registry's other deadlines, they cause no command when they pass.
    marks: OrdSet<(u64, Arc<str>)>,
    /// The keys that the last command has changed.
    pub(super) changed: OrdSet<Arc<str>>,
}

impl Registry {
    /// Stores all of the records, or none.
    pub(super) fn store_endings(&mut self, effects: &Effects, new: &NewEndings) -> Outcome {
        if self.format < Format::Tenth {
            return Err(Rejection::Invalid("this needs data format 10".to_owned()).into());
        }
        let growth: u64 = new.records.iter().map(|(_, bytes)| counted_bytes(bytes)).sum();
        if self.endings.bytes + growth > self.table_bytes_max().min(BYTES_MAX) {
            return Err(Rejection::StoreFull.into());
        }
        let deadline_ms = effects.now_ms.saturating_add(new.kept_ms);
        for (name, bytes) in &new.records {
            // A copy, since a slice would keep the whole entry of the log.
            let bytes = Bytes::copy_from_slice(bytes);
            self.swap_ending(&key(&new.room_id, name), Some(EndingRecord { bytes, deadline_ms }));
        }
        Ok(Reply::Done)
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
        if let Some(old) = self.endings.records.remove(key) {
            self.endings.bytes -= counted_bytes(&old.bytes);
            self.endings.marks.remove(&(old.deadline_ms, Arc::clone(key)));
            self.deadlines.remove(&(old.deadline_ms, Due::Ending(Arc::clone(key))));
        }
        if let Some(record) = record {
            self.endings.bytes += counted_bytes(&record.bytes);
            if record.bytes.is_empty() {
                self.endings.marks.insert((record.deadline_ms, Arc::clone(key)));
            } else {
                self.deadlines.insert((record.deadline_ms, Due::Ending(Arc::clone(key))));
            }
            self.endings.records.insert(Arc::clone(key), record);
        }
        self.endings.changed.insert(Arc::clone(key));
    }

    pub(crate) fn ending(&self, room_id: &RoomId, name: &str, now_ms: u64) -> Option<Bytes> {
        let record = self.endings.records.get(&key(room_id, name))?;
        (record.deadline_ms > now_ms).then(|| record.bytes.clone())
    }
}

fn counted_bytes(bytes: &Bytes) -> u64 {
    if bytes.is_empty() { 0 } else { RECORD_BYTES + bytes.len() as u64 }
}

/// No id has a zero byte, so this is the key of no other room, no call and no idempotency key.
fn key(room_id: &RoomId, name: &str) -> Arc<str> {
    format!("\0{room_id}\0{name}").into()
}
