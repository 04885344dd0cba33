//! The state of a backend's own store on disk.
#![allow(unreachable_pub, reason = "a sealed method of a public trait returns this type")]

use serde::Serialize;

use crate::registry::StoreLevel;

/// A Raft node's view of its store. The JSON form is part of `GET /status`.
#[derive(Debug, Clone, Serialize)]
pub struct StoreStatus {
    /// The bytes that count against the quota.
    pub bytes: u64,
    /// The quota; `None` if none is stated and no disk has been measured.
    pub quota_bytes: Option<u64>,
    /// Whether an operator has chosen the quota.
    pub quota_is_stated: bool,
    /// The free space on this node's disk.
    pub disk_free_bytes: Option<u64>,
    /// The quota that this node's disk would allow.
    #[serde(skip)]
    pub disk_quota_bytes: Option<u64>,
    /// Describes the faults of this node's files.
    #[serde(skip)]
    pub problems: Vec<String>,
    /// How many damaged room snapshots this node has repaired since its start.
    #[serde(skip)]
    pub repaired_rooms: u64,
}

impl StoreStatus {
    pub(crate) fn level(&self) -> StoreLevel {
        self.quota_bytes.map_or(StoreLevel::Ample, |quota_bytes| StoreLevel::of(self.bytes, quota_bytes))
    }

    /// Describes a store that is near or above its quota.
    pub(crate) fn quota_warning(&self) -> Option<String> {
        let (state, effect) = match self.level() {
            StoreLevel::Ample => return None,
            StoreLevel::Filling => ("filling up", "from 90% it refuses new rooms that can sleep"),
            StoreLevel::Full => ("full", "refuses new rooms that can sleep, and saves beyond the quota"),
        };
        let remedy = if self.quota_is_stated { "raise --store-quota-bytes" } else { "give the nodes more disk space" };
        let stored = megabytes(self.bytes);
        let quota = megabytes(self.quota_bytes?);
        Some(format!("the store is {state} ({stored} of {quota} MB), and {effect}: delete rooms, or {remedy}"))
    }

    /// Describes this node's disk if it is too small for the store, or will be soon.
    pub(crate) fn disk_warning(&self) -> Option<String> {
        let allowed =
            self.disk_quota_bytes.filter(|allowed| StoreLevel::of(self.bytes, *allowed) > StoreLevel::Ample)?;
        let stored = megabytes(self.bytes);
        let allowed = megabytes(allowed);
        Some(format!(
            "this node's disk is enough for a store of {allowed} MB, and {stored} MB are stored: free or add space"
        ))
    }
}

fn megabytes(bytes: u64) -> String {
    format!("{}.{}", bytes / 1_000_000, bytes / 100_000 % 10)
}
