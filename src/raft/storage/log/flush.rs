//! Group commit: one flush runs at a time, and all writes that arrive meanwhile share the next one.
//!
//! ```text
//! append ── waiting ──┐              ┌── the flush thread: fdatasync, then the callbacks it covers
//! vote ───── waiting ─┴─▶ one flush ─┴─▶ message to the flusher task ──▶ the next flush, if callbacks wait
//! ```
//! raft-log's flush thread calls [`FlushReport`] when the data are durable. That code must not start
//! a flush or drop a handle of the log (either would panic). It only completes callbacks, which are
//! notifications, and sends a message to the flusher task.

use std::{
    io,
    sync::{Arc, OnceLock},
};

use openraft::storage::IOFlushed;
use raft_log::{Callback, api::raft_log_writer::RaftLogWriter};
use tokio::{sync::mpsc, time::Instant};

use super::{
    codec::{StoredLogId, StoredNote, StoredPayload, StoredVote},
    kept_tail::KeptTail,
    pace::DiskPace,
};
use crate::{
    raft::{
        machine::Machine,
        types::{Entry, TypeConfig},
    },
    util::task::spawn,
};

/// The types of the values in the log files.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(in crate::raft) struct LogTypes;

impl raft_log::Types for LogTypes {
    type LogId = StoredLogId;
    type LogPayload = StoredPayload;
    type Vote = StoredVote;
    type Callback = FlushReport;
    type UserData = StoredNote;

    fn log_index(log_id: &StoredLogId) -> u64 {
        log_id.0.index
    }

    fn payload_size(payload: &StoredPayload) -> u64 {
        payload.size
    }
}

/// Batches log writes into shared flushes, and holds the callbacks that wait for them. Used under a lock.
#[derive(Debug)]
pub(in crate::raft) struct GroupCommit {
    /// The underlying log; `None` after `close`.
    log: Option<raft_log::RaftLog<LogTypes>>,
    /// Bytes written to the log: the size of its files when it was opened, plus the size of all entries appended since.
    pub(in crate::raft) bytes_written: u64,
    waiting: Waiting,
    in_flight: bool,
    /// Whether the next record is the first one of a flush.
    mark_is_due: bool,
    kept: KeptTail,
    /// How long flushes take.
    pub(in crate::raft) pace: DiskPace,
    /// The first write failure. Nothing is acknowledged after it, because earlier writes may be incomplete on disk.
    failure: Arc<OnceLock<String>>,
    done: mpsc::UnboundedSender<FlushOutcome>,
    /// The simulated disk, if any.
    pub(in crate::raft) machine: Option<Arc<dyn Machine>>,
}

/// Callbacks that a flush will complete, oldest first.
#[derive(Default)]
struct Waiting(Vec<IOFlushed<TypeConfig>>);

impl std::fmt::Debug for Waiting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} callbacks", self.0.len())
    }
}

/// Whether a flush succeeded.
pub(in crate::raft) type FlushOutcome = Result<(), String>;

impl GroupCommit {
    /// Wraps `log` for group commit. All files of `log` must already be synced.
    pub(in crate::raft) fn new(
        log: raft_log::RaftLog<LogTypes>,
        kept: KeptTail,
        done: mpsc::UnboundedSender<FlushOutcome>,
    ) -> Self {
        let bytes_written = log.on_disk_size();
        Self {
            log: Some(log),
            bytes_written,
            waiting: Waiting::default(),
            in_flight: false,
            mark_is_due: true,
            kept,
            pace: DiskPace::default(),
            failure: Arc::default(),
            done,
            machine: None,
        }
    }

    pub(in crate::raft) fn log(&self) -> io::Result<&raft_log::RaftLog<LogTypes>> {
        self.log.as_ref().ok_or_else(closed)
    }

    /// Writes records. An error, as when the next file cannot be created, marks the log as failed.
    pub(in crate::raft) fn write<T>(
        &mut self,
        records: impl FnOnce(&mut raft_log::RaftLog<LogTypes>) -> io::Result<T>,
    ) -> io::Result<()> {
        let written = self.writer().and_then(records).map(drop);
        written.inspect_err(|error| self.fail(&error.to_string()))
    }

    /// Returns the log for writing a record.
    ///
    /// Each flush starts with a *mark*: a checkpoint record that proves that everything before it was synced. Startup
    /// uses marks to distinguish a torn write from corruption (see [`torn_tail`](super::torn_tail)).
    fn writer(&mut self) -> io::Result<&mut raft_log::RaftLog<LogTypes>> {
        let log = self.log.as_mut().ok_or_else(closed)?;
        if self.mark_is_due {
            log.save_user_data(Some(StoredNote))?;
            self.mark_is_due = false;
        }
        Ok(log)
    }

    /// Reads the entries in `from..to`, and stops once their size reaches `bytes_max`.
    pub(in crate::raft) fn read(&self, from: u64, to: u64, bytes_max: u64) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        if from >= to {
            return Ok(entries);
        }
        let kept_from = self.kept.first_index().clamp(from, to);
        let kept = self.kept.read(kept_from, to).map(Ok);
        for entry in self.log()?.read(from, kept_from).chain(kept) {
            let (log_id, stored) = entry?;
            bytes += stored.size;
            entries.push(Entry { log_id: log_id.0, payload: stored.payload });
            if bytes >= bytes_max {
                break;
            }
        }
        Ok(entries)
    }

    /// Whether the newest entries are held in a [`KeptTail`]. That cache is used while raft-log may be unable to read
    /// the entries from disk.
    #[cfg(test)]
    pub(in crate::raft) fn keeps_tail(&self) -> bool {
        self.kept.is_active()
    }

    pub(in crate::raft) fn append(&mut self, entries: Vec<(StoredLogId, StoredPayload)>) -> io::Result<()> {
        self.bytes_written += entries.iter().map(|(_, payload)| payload.size).sum::<u64>();
        let kept = self.kept.is_active().then(|| entries.clone());
        self.write(|log| log.append(entries))?;
        self.kept.append(kept.into_iter().flatten());
        Ok(())
    }

    /// Removes the entries from `index` on.
    pub(in crate::raft) fn truncate(&mut self, index: u64) -> io::Result<()> {
        self.write(|log| log.truncate(index))?;
        self.kept.truncate(index);
        Ok(())
    }

    /// Removes the entries up to `last`.
    pub(in crate::raft) fn purge(&mut self, last: &StoredLogId) -> io::Result<()> {
        self.write(|log| log.purge(last.clone()))?;
        self.kept.purge(last);
        Ok(())
    }

    /// Removes and returns the log. Callbacks that wait for the next flush get an error. Dropping the log flushes it.
    pub(in crate::raft) fn close(&mut self) -> Option<raft_log::RaftLog<LogTypes>> {
        self.fail_waiting("the log is closed");
        self.log.take()
    }

    /// Calls `callback` when everything written so far is durable.
    pub(in crate::raft) fn complete_when_durable(&mut self, callback: IOFlushed<TypeConfig>) -> io::Result<()> {
        if let Some(failure) = self.failure() {
            callback.io_completed(Err(io::Error::other(failure.clone())));
            return Err(io::Error::other(failure));
        }
        self.waiting.0.push(callback);
        if self.in_flight { Ok(()) } else { self.start_flush() }
    }

    /// Records that a flush has ended, and starts the next one if callbacks wait.
    pub(in crate::raft) fn flush_ended(&mut self) -> io::Result<()> {
        self.in_flight = false;
        if let Some(log) = &self.log {
            self.kept.release_if_readable(log);
        }
        if let Some(took) = self.pace.end(Instant::now()) {
            metrics::histogram!("roomraft_raft_log_sync_seconds").record(took);
        }
        if self.waiting.0.is_empty() { Ok(()) } else { self.start_flush() }
    }

    /// Marks the log as failed: nothing is acknowledged any more. All waiting and later callbacks get an error.
    pub(in crate::raft) fn fail(&mut self, reason: &str) {
        self.failure.get_or_init(|| reason.to_owned());
        self.fail_waiting(reason);
    }

    /// Returns the write failure that stopped the log, if any.
    pub(in crate::raft) fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    fn fail_waiting(&mut self, reason: &str) {
        for callback in self.waiting.0.drain(..) {
            callback.io_completed(Err(io::Error::other(reason.to_owned())));
        }
    }

    fn start_flush(&mut self) -> io::Result<()> {
        let covered = std::mem::take(&mut self.waiting);
        self.in_flight = true;
        self.pace.begin(Instant::now());
        let done = self.done.clone();
        let failure = Arc::clone(&self.failure);
        let report = FlushReport { covered, done, failure, sent: false };
        let log = self.log.as_mut().ok_or_else(closed)?;
        match &self.machine {
            None => log.flush(true, Some(report))?,
            Some(machine) => {
                log.flush(true, None)?;
                log.wait_worker_idle()?;
                let synced = machine.sync_log();
                spawn(async move { report.send(synced.await) });
            }
        }
        self.mark_is_due = true;
        Ok(())
    }
}

fn closed() -> io::Error {
    io::Error::other("the log is closed")
}

/// The callback that the flush thread runs after a flush.
#[derive(Debug)]
pub(in crate::raft) struct FlushReport {
    covered: Waiting,
    done: mpsc::UnboundedSender<FlushOutcome>,
    failure: Arc<OnceLock<String>>,
    sent: bool,
}

impl Callback for FlushReport {
    fn send(mut self, result: io::Result<()>) {
        // Tests of slow disks make each flush take longer here.
        fail::fail_point!("log::flush");
        let outcome = result.map_err(|error| error.to_string());
        // Record the failure before the callbacks run, because a woken task may read it immediately.
        if let Err(reason) = &outcome {
            self.failure.get_or_init(|| reason.clone());
        }
        for callback in self.covered.0.drain(..) {
            callback.io_completed(outcome.clone().map_err(io::Error::other));
        }
        self.sent = true;
        // The receiver is gone once the log store is dropped.
        let _ = self.done.send(outcome);
    }
}

impl Drop for FlushReport {
    fn drop(&mut self) {
        if self.sent {
            return;
        }
        // The flush thread has ended without performing this flush. Fail the callbacks, or callers would wait forever.
        let reason = "the log was closed before it was flushed";
        for callback in self.covered.0.drain(..) {
            callback.io_completed(Err(io::Error::other(reason)));
        }
        let _ = self.done.send(Err(reason.to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use openraft::type_config::TypeConfigExt;

    use super::*;

    #[tokio::test]
    async fn flush_failure_reaches_every_callback() {
        let folder = tempfile::tempdir().expect("a folder");
        let config = raft_log::Config::new(folder.path().to_str().expect("plain text"));
        let log = raft_log::RaftLog::<LogTypes>::open(Arc::new(config)).expect("opened");
        let (done, mut outcomes) = mpsc::unbounded_channel();
        let mut group = GroupCommit::new(log, KeptTail::default(), done);
        group.fail("the disk is gone");
        let (callback, told) = TypeConfig::oneshot();
        let refused = group.complete_when_durable(IOFlushed::signal(callback)).expect_err("it has failed");
        assert_eq!(refused.to_string(), "the disk is gone");
        assert!(told.await.expect("told").is_err());

        // A request that the flush thread never handles counts as a failed flush.
        let (callback, told) = TypeConfig::oneshot();
        let covered = Waiting(vec![IOFlushed::signal(callback)]);
        drop(FlushReport { covered, done: group.done.clone(), failure: Arc::default(), sent: false });
        assert!(told.await.expect("told").is_err());
        assert!(matches!(outcomes.recv().await, Some(Err(_))));
    }
}
