//! The Raft log and vote on disk.
//!
//! Votes, entries, truncation and purging all go in order through raft-log, under one lock. A write
//! only fills a buffer; raft-log's flush thread writes it to disk and syncs (see [`flush`]). Entries
//! of the newest file are read from memory, older ones from the page cache.
//!
//! Damage is not repaired: it is an error that stops the node. A torn write at the end was never acknowledged and is
//! truncated; [`torn_tail`] tells the two apart.

pub(in crate::raft) mod codec;
#[cfg(test)]
mod damage_tests;
pub(in crate::raft) mod flush;
pub(in crate::raft) mod kept_tail;
pub(in crate::raft) mod pace;
mod purged_files;
pub(in crate::raft) mod torn_tail;

use std::{
    fmt::Debug,
    fs::File,
    io,
    ops::{Bound, RangeBounds},
    path::Path,
    sync::{Arc, Weak},
    time::Duration,
};

use codeq::Decode;
use openraft::{
    OptionalSend, RaftLogReader,
    storage::{IOFlushed, LogState, RaftLogStorage},
    type_config::TypeConfigExt,
};
use parking_lot::Mutex;
use raft_log::{Types, api::raft_log_writer::RaftLogWriter};
use tokio::{sync::mpsc, time::Instant};

use self::{
    codec::{StoredLogId, StoredPayload, StoredVote},
    flush::{FlushOutcome, GroupCommit, LogTypes},
    purged_files::remove_purged,
    torn_tail::{Prepared, Record, prepare},
};
use super::error::StorageError;
use crate::{
    raft::{
        machine::Machine,
        types::{Entry, LogId, TypeConfig, Vote},
    },
    util::{open_files, task::spawn},
};

/// Soft limit on the size of one read, in bytes. A single entry may exceed it.
const READ_BYTES_MAX: u64 = 1024 * 1024;

/// The size in bytes at which the log rotates to a new file. Smaller files rotate more often, and each rotation delays
/// a write. Larger files cause longer stalls, because raft-log frees all of a file's cached entries at once: 100 ms
/// (half the election timeout) for 64 MiB of small entries.
pub(in crate::raft) const FILE_BYTES: usize = 16 * 1024 * 1024;

/// The log store. Clones share one log.
#[derive(Debug, Clone)]
pub struct LogStore {
    shared: Arc<Mutex<GroupCommit>>,
}

impl LogStore {
    /// Opens the log in `folder`, which must exist. Log files are rotated at about `file_bytes` bytes. Blocks on the
    /// disk, and must be called within a tokio runtime.
    ///
    /// # Errors
    /// [`StorageError::Damaged`] if a file is damaged, or if there is no log although it `must_exist`; otherwise file
    /// system errors.
    pub(in crate::raft) fn open(folder: &Path, must_exist: bool, file_bytes: usize) -> Result<Self, StorageError> {
        let config = Arc::new(log_config(folder, file_bytes)?);
        // A damaged file must give an error, even if the library panics.
        let panicked = |_| garbled(folder, "reading it panicked");
        let Prepared { is_empty, kept } =
            std::panic::catch_unwind(|| prepare(folder, File::sync_all)).map_err(panicked)??;
        let removed = std::panic::catch_unwind(|| remove_purged(folder)).map_err(panicked)?;
        removed.map_err(|error| StorageError::io("read", folder, &error))?;
        if is_empty && must_exist {
            // Fail before creating any file, or the next start would not notice that the log is missing.
            return Err(garbled(folder, "the log is gone"));
        }
        let opened = std::panic::catch_unwind(|| raft_log::RaftLog::<LogTypes>::open(config)).map_err(panicked)?;
        let mut log = opened.map_err(|error| open_error(folder, &error))?;
        // raft-log does not sync the first record of a new file.
        let synced = log.flush(true, None).and_then(|()| log.wait_worker_idle());
        synced.map_err(|error| StorageError::io("sync", folder, &error))?;
        let (done, outcomes) = mpsc::unbounded_channel();
        let group = GroupCommit::new(log, kept, done);
        check_whole(folder, &group)?;
        let shared = Arc::new(Mutex::new(group));
        spawn(run_flusher(Arc::downgrade(&shared), outcomes));
        Ok(Self { shared })
    }

    /// Routes syncs through a simulated machine, if one is given.
    pub(in crate::raft) fn run_on(&self, machine: Option<Arc<dyn Machine>>) {
        self.shared.lock().machine = machine;
    }

    /// Whether nothing was ever written.
    pub(in crate::raft) fn is_pristine(&self) -> bool {
        let group = self.shared.lock();
        group.log().is_ok_and(|log| log.log_state().vote().is_none() && log.log_state().last().is_none())
    }

    pub(in crate::raft) fn last(&self) -> Option<LogId> {
        let group = self.shared.lock();
        group.log().ok().and_then(|log| log.log_state().last().map(|log_id| log_id.0))
    }

    /// Returns the last entry that was purged.
    pub(in crate::raft) fn last_purged(&self) -> Option<LogId> {
        let group = self.shared.lock();
        group.log().ok().and_then(|log| log.log_state().purged().map(|log_id| log_id.0))
    }

    /// Returns the bytes written to the log: its size when it was opened, plus the size of all entries appended since.
    pub(in crate::raft) fn bytes_written(&self) -> u64 {
        self.shared.lock().bytes_written
    }

    /// Returns the last index in each completed log file, with the value of `bytes_written` at its end.
    pub(in crate::raft) fn file_ends(&self) -> Vec<(u64, u64)> {
        let group = self.shared.lock();
        let Ok(stat) = group.log().map(raft_log::RaftLog::stat) else { return Vec::new() };
        let written_at = |offset: u64| group.bytes_written.saturating_sub(stat.open_chunk.global_end - offset);
        let files = stat.closed_chunks.iter();
        files.filter_map(|file| Some((file.log_state.last()?.0.index, written_at(file.global_end)))).collect()
    }

    /// Returns the names of the files that hold the log. A file exists before it is listed, and until it no longer is.
    pub(in crate::raft) fn file_names(&self) -> Vec<String> {
        let Ok(stat) = self.shared.lock().log().map(raft_log::RaftLog::stat) else { return Vec::new() };
        let files = stat.closed_chunks.iter().chain([&stat.open_chunk]);
        files.map(|file| chunked_wal::Config::chunk_file_name(file.chunk_id)).collect()
    }

    /// Returns the current flush latency.
    pub(in crate::raft) fn flush_time(&self) -> Duration {
        self.shared.lock().pace.flush_time(Instant::now())
    }

    /// Returns the start time of the running flush.
    pub(in crate::raft) fn running_flush(&self) -> Option<Instant> {
        self.shared.lock().pace.running()
    }

    /// Returns the write failure that stopped the log, if any.
    pub(in crate::raft) fn failure(&self) -> Option<String> {
        self.shared.lock().failure()
    }

    /// Makes everything durable and releases the files. Later reads and writes are errors. Blocks on I/O.
    pub(in crate::raft) fn close(&self) -> io::Result<()> {
        let Some(mut log) = self.shared.lock().close() else { return Ok(()) };
        log.flush(true, None)?;
        log.wait_worker_idle()
    }
}

/// Whether a log file's content has an invalid record. The last one may be incomplete, since it may be being written.
pub(super) fn has_damage(mut content: &[u8]) -> bool {
    loop {
        if let Err(error) = Record::decode(&mut content) {
            return error.kind() != io::ErrorKind::UnexpectedEof;
        }
    }
}

fn log_config(folder: &Path, file_bytes: usize) -> Result<raft_log::Config, StorageError> {
    let Some(text) = folder.to_str() else {
        let error = io::Error::new(io::ErrorKind::InvalidInput, "the path of the data directory is not UTF-8");
        return Err(StorageError::io("open", folder, &error));
    };
    let mut config = raft_log::Config::new(text);
    config.wal.chunk_max_size = Some(file_bytes);
    // `GroupCommit` already batches writes: waiting for more here would only cost time.
    config.wal.flush_batch_wait = Some(Duration::ZERO);
    config.wal.read_buffer_size = Some(1024 * 1024);
    // `torn_tail` has already truncated any torn write.
    config.wal.truncate_incomplete_record = Some(false);
    config.log_cache_capacity = Some(8 * 1024 * 1024);
    config.log_cache_max_items = Some(16_384);
    Ok(config)
}

fn open_error(folder: &Path, error: &io::Error) -> StorageError {
    match error.kind() {
        io::ErrorKind::WouldBlock => StorageError::InUse { folder: folder.to_owned() },
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::StorageFull => {
            StorageError::io("open", folder, error)
        }
        _ => garbled(folder, &error.to_string()),
    }
}

/// Builds a `Damaged` error for the log file that `detail` mentions, falling back to `folder`. Returns an I/O error
/// instead if `detail` shows that the process has run out of file descriptors.
fn garbled(folder: &Path, detail: &str) -> StorageError {
    if let Some(shortage) = open_files::shortage(detail) {
        return StorageError::io("open", folder, &shortage);
    }
    let named = std::fs::read_dir(folder).ok().and_then(|files| {
        files.filter_map(Result::ok).map(|file| file.path()).find(|path| {
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let number = name.strip_prefix("r-").and_then(|name| name.strip_suffix(".wal"));
            number.is_some_and(|number| detail.contains(number))
        })
    });
    StorageError::Damaged { path: named.unwrap_or_else(|| folder.to_owned()), detail: detail.to_owned() }
}

/// Rejects a log whose oldest files are missing. A check for gaps between files cannot detect this.
fn check_whole(folder: &Path, group: &GroupCommit) -> Result<(), StorageError> {
    let garbled = |error: io::Error| garbled(folder, &error.to_string());
    let state = group.log().map_err(garbled)?.log_state();
    if state.last() <= state.purged() {
        return Ok(());
    }
    let first = LogTypes::next_log_index(state.purged());
    if group.read(first, first + 1, u64::MAX).map_err(garbled)?.is_empty() {
        let problem = format!("the entries from {first} on are missing: a file was removed");
        return Err(garbled(io::Error::other(problem)));
    }
    Ok(())
}

/// Starts the next flush when one has ended. Returns when the log store is dropped, or at the first failure.
async fn run_flusher(shared: Weak<Mutex<GroupCommit>>, mut outcomes: mpsc::UnboundedReceiver<FlushOutcome>) {
    while let Some(outcome) = outcomes.recv().await {
        let Some(shared) = shared.upgrade() else { return };
        let mut group = shared.lock();
        let outcome = outcome.and_then(|()| group.flush_ended().map_err(|error| error.to_string()));
        if let Err(reason) = outcome {
            tracing::error!(%reason, "the Raft log cannot be written: this node stops");
            group.fail(&reason);
            return;
        }
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let from = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        self.shared.lock().read(from, to, u64::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.shared.lock().read(start, end, READ_BYTES_MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared.lock().log()?.log_state().vote().map(|vote| vote.0))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let group = self.shared.lock();
        let state = group.log()?.log_state();
        let purged = state.purged().map(|log_id| log_id.0);
        Ok(LogState { last_purged_log_id: purged, last_log_id: state.last().map(|log_id| log_id.0).max(purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let (callback, durable) = TypeConfig::oneshot();
        {
            let mut group = self.shared.lock();
            group.write(|log| log.save_vote(StoredVote(*vote)))?;
            group.complete_when_durable(IOFlushed::signal(callback))?;
        }
        durable.await.map_err(|_| io::Error::other("the log was closed before it was flushed"))?
    }

    /// Writes the committed log id without flushing. The next append flushes it.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut group = self.shared.lock();
        let state = group.log()?.log_state();
        let Some(committed) = committed.map(StoredLogId) else { return Ok(()) };
        // Do not save a committed log id that lies beyond the end of the log. openraft passes such an id when a Raft
        // snapshot is about to replace the log.
        if Some(&committed) > state.last() || Some(&committed) <= state.committed() {
            return Ok(());
        }
        group.write(|log| log.commit(committed))
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shared.lock().log()?.log_state().committed().map(|log_id| log_id.0))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let stored = |entry: Entry| Ok((StoredLogId(entry.log_id), StoredPayload::new(entry.payload)?));
        let entries = entries.into_iter().map(stored).collect::<io::Result<Vec<_>>>()?;
        let mut group = self.shared.lock();
        group.append(entries)?;
        group.complete_when_durable(callback)
    }

    /// Removes the entries after `last_log_id`, and waits until the removal is on disk. openraft may next save a Raft
    /// snapshot that conflicts with the removed entries. Without the wait, a crash could leave both the snapshot and
    /// those entries on disk.
    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let index = last_log_id.map_or(0, |log_id| log_id.index + 1);
        let (callback, durable) = TypeConfig::oneshot();
        {
            let mut group = self.shared.lock();
            if index >= LogTypes::next_log_index(group.log()?.log_state().last()) {
                return Ok(());
            }
            group.truncate(index)?;
            group.complete_when_durable(IOFlushed::signal(callback))?;
        }
        durable.await.map_err(|_| io::Error::other("the log was closed before it was flushed"))?
    }

    /// Removes the entries up to `log_id`. raft-log deletes files only after it has flushed the purge record.
    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        let mut group = self.shared.lock();
        group.purge(&StoredLogId(log_id))?;
        group.complete_when_durable(IOFlushed::noop())
    }
}
