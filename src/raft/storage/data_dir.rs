//! What all writers of a data directory share: its free space, and whether it is closed or has failed.

use std::{
    fmt::Display,
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
};

use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::{
    platform,
    util::{open_files, threads},
};

/// Free space that optional writes leave to the log, whose failure stops the node.
pub(in crate::raft) const RESERVE_BYTES: u64 = 16 * 1024 * 1024;

#[derive(Debug)]
pub(in crate::raft) struct DataDir {
    pub(in crate::raft) path: PathBuf,
    free_bytes: AtomicU64,
    is_closed: AtomicBool,
    /// Each running [`write`](Self::write) holds a read lock.
    writes: RwLock<()>,
    failure: watch::Sender<Option<String>>,
    /// What the last check of the files has found.
    pub(super) file_problem: Mutex<Option<String>>,
}

impl DataDir {
    /// Blocks on I/O.
    pub(in crate::raft) fn new(path: &Path) -> Arc<Self> {
        let (free_bytes, is_closed, writes, failure, file_problem) = Default::default();
        let dir = Self { path: path.to_owned(), free_bytes, is_closed, writes, failure, file_problem };
        dir.measure();
        Arc::new(dir)
    }

    /// Returns the disk's free space at the last measurement.
    pub(in crate::raft) fn free_bytes(&self) -> u64 {
        self.free_bytes.load(SeqCst)
    }

    /// Measures the free space. A file system that does not report it counts as empty. Blocks on I/O.
    pub(super) fn measure(&self) -> u64 {
        let free = platform::files::free_bytes(&self.path).unwrap_or(u64::MAX);
        self.free_bytes.store(free, SeqCst);
        free
    }

    /// Fails with `StorageFull` unless `bytes` are free. Blocks on I/O.
    pub(super) fn require_free(&self, bytes: u64) -> io::Result<()> {
        let free = self.measure();
        if free >= bytes {
            return Ok(());
        }
        let problem = format!("{} MB must be free, but only {} MB are", bytes.div_ceil(1_000_000), free / 1_000_000);
        Err(io::Error::new(io::ErrorKind::StorageFull, problem))
    }

    /// Runs `work` on a blocking thread, unless the directory is closed.
    pub(super) async fn write<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let dir = Arc::clone(self);
        threads::blocking(move || {
            let _writing = dir.writes.read();
            dir.check_open().and_then(|()| work())
        })
        .await?
    }

    /// Refuses further writes. Long writes notice it and give up.
    pub(super) fn close(&self) {
        self.is_closed.store(true, SeqCst);
    }

    /// Blocks until all running writes have ended.
    pub(super) fn wait_for_writes(&self) {
        drop(self.writes.write());
    }

    pub(super) fn check_open(&self) -> io::Result<()> {
        if self.is_closed.load(SeqCst) { Err(io::Error::other("the data directory is closed")) } else { Ok(()) }
    }

    /// Syncs a subdirectory. A failed sync stops the node, since a second one would prove nothing. Blocks on I/O.
    pub(super) fn sync_folder(&self, name: &str) -> io::Result<()> {
        File::open(self.path.join(name))?.sync_all().inspect_err(|error| self.fail_writing(name, error))?;
        self.failure().map_or(Ok(()), |failure| Err(io::Error::other(failure)))
    }

    /// Stops the node with this message, unless it has failed before.
    pub(super) fn fail(&self, message: String) {
        self.failure.send_modify(|failure| {
            failure.get_or_insert(message);
        });
    }

    /// Stops the node because the file or subdirectory `name` cannot be written.
    pub(super) fn fail_writing(&self, name: &str, reason: &dyn Display) {
        self.fail(self.write_problem(name, &reason.to_string()));
    }

    pub(super) fn write_problem(&self, name: &str, reason: &str) -> String {
        let advice = open_files::shortage(reason).map_or("free some space or repair the disk", |_| open_files::ADVICE);
        format!("{} cannot be written ({reason}): {advice}, and start this node again", self.path.join(name).display())
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.borrow().clone()
    }

    /// Waits for a failure, and returns its message.
    pub(super) async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        failure.wait_for(Option::is_some).await.ok().and_then(|failure| failure.clone()).unwrap_or_default()
    }
}
