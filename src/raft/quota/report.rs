//! What a member tells the leader about its space, and how large a store fits into it.

use serde::{Deserialize, Serialize};

const MIB: u64 = 1024 * 1024;
/// Space for two log files, sled's overhead and an open pack.
const FIXED_BYTES: u64 = (2 * 16 + 32 + 8) * MIB;
/// What a nearly full disk still needs: two log files, two open packs, and the least space for matches.
const FIXED_BYTES_MIN: u64 = (2 * 16 + 2 * 8 + 16) * MIB;
/// A Raft snapshot follows at most this much log.
const LOG_BYTES_MAX: u64 = 32 * MIB;

/// A member's input to the choice of the quota.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceReport {
    /// The member's `--store-quota-bytes`.
    pub(super) stated_bytes: Option<u64>,
    /// `None` if the disk is simulated, or reports no size.
    pub(super) disk: Option<DiskSpace>,
}

/// One measurement of a member's disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DiskSpace {
    /// The same for all members that share the disk; `None` if unknown.
    pub(super) id: Option<String>,
    pub(super) free_bytes: u64,
    /// The size of the member's own files.
    pub(super) own_bytes: u64,
    /// The member's `--snapshot-log-bytes`.
    pub(super) log_bytes: u64,
}

impl DiskSpace {
    /// Returns the quota that leaves this disk all its reserves.
    pub(super) fn quota_bytes(&self, others: &[&Self]) -> u64 {
        let space = self.share(others);
        let log_bytes = 3 * self.log_bytes.min(LOG_BYTES_MAX);
        // Rooms take up to 1.6 times their size on disk. They may exceed the quota by a tenth.
        // A disk that is smaller than the reserve still serves a game that writes little.
        space.saturating_sub(log_bytes).saturating_sub(FIXED_BYTES).max(space / 8) / 18 * 10
    }

    /// Returns the quota at which this disk is about to fill. By then its node has shortened the log, rewritten sled, and
    /// compacted the packs to 1.05 times the rooms.
    pub(super) fn quota_bytes_max(&self, others: &[&Self]) -> u64 {
        (self.share(others).saturating_sub(FIXED_BYTES_MIN) / 13 * 10).max(self.quota_bytes(others))
    }

    /// Returns the space for this member's files. Those of the `others` that are on the same disk get equal shares.
    fn share(&self, others: &[&Self]) -> u64 {
        let mut total = self.free_bytes.saturating_add(self.own_bytes);
        let mut members = 1;
        for other in others.iter().filter(|other| self.id.is_some() && other.id == self.id) {
            total = total.saturating_add(other.own_bytes);
            members += 1;
        }
        total / members
    }
}
