//! The idempotency keys of a web backend's calls. `idempotency.lua` has the same rules, without the size limit.
//!
//! A key first holds its call's plan and then its response. For each of the two, the first write wins.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{
    Registry, Rejection, Reply,
    effects::{Effects, Outcome},
    records::Due,
};
use crate::model::Epoch;

/// How long a key is kept after its first use. A room keeps a request's id no longer.
pub(crate) const KEY_KEPT_MS: u64 = 3_600_000;
/// What each key counts for, besides its text.
const KEY_BYTES: u64 = 256;

/// What is stored under an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyEntry {
    /// Whether the text is the response, and no longer the plan.
    pub is_final: bool,
    /// The plan or the response. The registry does not read it.
    pub text: Arc<str>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct KeyRecord {
    entry: KeyEntry,
    pub(super) deadline_ms: u64,
}

impl KeyRecord {
    fn bytes(&self) -> u64 {
        KEY_BYTES + self.entry.text.len() as u64
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Keys {
    /// By the keys' hashes, which cannot be equal to the id of a service's call.
    pub(super) records: OrdMap<Arc<str>, KeyRecord>,
    pub(super) bytes: u64,
}

impl Registry {
    /// Stores an entry unless an earlier one wins. The reply has the index from which a read shows the winner.
    pub(super) fn store_key(&mut self, effects: &Effects, key: &Arc<str>, entry: &KeyEntry) -> Outcome {
        let present = self.keys.records.get(key).filter(|record| record.deadline_ms > effects.now_ms);
        if present.is_none() && self.keys.bytes >= self.table_bytes_max() {
            return Err(Rejection::StoreFull.into());
        }
        if present.is_none_or(|record| entry.is_final && !record.entry.is_final) {
            let deadline_ms = present.map_or(effects.now_ms.saturating_add(KEY_KEPT_MS), |record| record.deadline_ms);
            self.swap_key(key, Some(KeyRecord { entry: entry.clone(), deadline_ms }));
        }
        Ok(Reply::Epoch(Epoch(effects.index)))
    }

    pub(super) fn swap_key(&mut self, key: &Arc<str>, record: Option<KeyRecord>) {
        if let Some(old) = self.keys.records.remove(key) {
            self.keys.bytes -= old.bytes();
            self.deadlines.remove(&(old.deadline_ms, Due::Key(Arc::clone(key))));
        }
        if let Some(record) = record {
            self.keys.bytes += record.bytes();
            self.deadlines.insert((record.deadline_ms, Due::Key(Arc::clone(key))));
            self.keys.records.insert(Arc::clone(key), record);
        }
    }

    pub(crate) fn key_entry(&self, key: &str) -> Option<KeyEntry> {
        self.keys.records.get(key).map(|record| record.entry.clone())
    }

    pub(crate) fn all_keys(&self) -> Vec<(Arc<str>, KeyEntry)> {
        self.keys.records.iter().map(|(key, record)| (Arc::clone(key), record.entry.clone())).collect()
    }
}
