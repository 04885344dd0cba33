//! The log's last entries after a truncation, kept in memory while raft-log may be unable to read them.
//!
//! raft-log reads entries from its older files, and holds those of the newest one in a cache. It may evict any entry up
//! to the last log id of the older files, which assumes that log ids increase from file to file. The assumption fails
//! when entries are replaced by those of an earlier term, for example after two partitioned leaders in a row. raft-log
//! then evicts entries that it cannot read back.

use std::collections::BTreeMap;

use raft_log::{ChunkId, RaftLog, Types};

use super::codec::{StoredLogId, StoredPayload};

/// Caches the entries appended since the last truncation, until raft-log can read them from disk.
#[derive(Debug, Default)]
pub(in crate::raft) struct KeptTail {
    /// Whether appended entries are being cached. Set when the log is truncated.
    active: bool,
    /// The log file that was being written when the log was truncated; `None` until determined.
    file: Option<ChunkId>,
    entries: BTreeMap<u64, (StoredLogId, StoredPayload)>,
}

impl KeptTail {
    /// Drops the entries from `index` on, and starts keeping newly appended entries.
    pub(in crate::raft) fn truncate(&mut self, index: u64) {
        self.active = true;
        self.file = None;
        self.entries.split_off(&index);
    }

    /// Whether appended entries are currently being cached.
    pub(in crate::raft) fn is_active(&self) -> bool {
        self.active
    }

    /// Records entries that were appended.
    pub(in crate::raft) fn append(&mut self, entries: impl IntoIterator<Item = (StoredLogId, StoredPayload)>) {
        if self.active {
            let indexed = entries.into_iter().map(|entry| (entry.0.0.index, entry));
            self.entries.extend(indexed);
        }
    }

    /// Records that the log was purged up to `last`.
    pub(in crate::raft) fn purge(&mut self, last: &StoredLogId) {
        self.entries = self.entries.split_off(&(last.0.index + 1));
    }

    /// Returns the index of the first kept entry; `u64::MAX` if there is none.
    pub(in crate::raft) fn first_index(&self) -> u64 {
        self.entries.first_key_value().map_or(u64::MAX, |(index, _)| *index)
    }

    /// Returns the kept entries in `from..to`. Requires `from <= to`.
    pub(in crate::raft) fn read(&self, from: u64, to: u64) -> impl Iterator<Item = (StoredLogId, StoredPayload)> + '_ {
        self.entries.range(from..to).map(|(_, entry)| entry.clone())
    }

    /// Drops the cached entries once raft-log can read them from disk. raft-log must first close and sync the log file
    /// that was open during the truncation.
    pub(in crate::raft) fn release_if_readable(&mut self, log: &RaftLog<impl Types>) {
        if !self.active {
            return;
        }
        let stat = log.stat();
        let truncated_in = *self.file.get_or_insert(stat.open_chunk.chunk_id);
        // raft-log evicts entries from its own cache up to the log id `droppable`. Check that `droppable` is the last
        // log id of a file that was closed after the truncation. Later entries then have higher log ids, so raft-log
        // evicts only entries that it can read back.
        let droppable = stat.payload_cache_last_evictable.as_ref();
        let mut ended = stat.closed_chunks.iter().filter(|file| file.chunk_id >= truncated_in);
        if ended.any(|file| file.log_state.last() == droppable) {
            *self = Self::default();
        }
    }
}
