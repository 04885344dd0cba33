//! The data directory of a node: its identity, its Raft log, its state machine and its Raft snapshots.
//!
//! ```text
//! DATA/lock            locked while a process uses the directory
//! DATA/identity.json   the node id, its cluster, how often it was started
//! DATA/log/            the Raft log and the vote
//! DATA/checkpoint      the newest Raft snapshot: it names a database, which holds all purged entries' effects
//! DATA/sled/           the registry's records: that database, and a spare one
//! DATA/packs/          the snapshots of rooms
//! DATA/snapshots/      in old data, the newest Raft snapshot
//! DATA/rejected.json   why the cluster has rejected a node of this directory, if it has
//! DATA/outdated-NODE/  the files of a node that was rejected as outdated
//! ```

pub(in crate::raft) mod binding;
mod closed_database;
mod data_dir;
mod database;
pub(in crate::raft) mod disk;
pub(in crate::raft) mod error;
pub(in crate::raft) mod file_check;
pub(in crate::raft) mod files;
pub(in crate::raft) mod identity;
#[cfg_attr(not(unix), path = "unsupported_log.rs")]
pub(in crate::raft) mod log;
pub(in crate::raft) mod packs;
pub(in crate::raft) mod rejection;
pub(in crate::raft) mod snapshots;
pub(in crate::raft) mod state;

use std::{
    fs::{File, TryLockError},
    io,
    path::Path,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{task::JoinHandle, time::timeout};

use self::{
    error::StorageError,
    files::create_folder_durably,
    identity::Identity,
    log::LogStore,
    state::{StateMachine, pack_writer, restore::Verified, shared_registry::SharedRegistry},
};
use super::types::TypeConfig;
use crate::{
    adapter::EventHub,
    util::{
        private_files::{open_lock, restrict_to_owner},
        task::spawn,
        threads,
    },
};

/// Names of the files and subdirectories that a node creates in its data directory.
const OWN_FILES: [&str; 16] = [
    "lock",
    "identity.json",
    "secret-checked",
    "crash-markers",
    "identity.tmp",
    "binding.json",
    "binding.json.new",
    "log",
    "checkpoint",
    "checkpoint.tmp",
    "packs",
    "snapshots",
    "sled",
    "sled.clean",
    "rejected.json",
    "rejected.tmp",
];

/// How long a stop works on its checkpoint. Without that, the next start only replays more of the log.
const LAST_CHECKPOINT_MAX: Duration = Duration::from_secs(8);

/// A handle to an openraft instance that uses this module's state machine.
pub type RaftHandle = openraft::Raft<TypeConfig, StateMachine>;

/// A node's data directory. Dropping it without [`close`](Self::close) is like a crash: nothing that was acknowledged
/// is lost.
#[derive(Debug)]
pub struct Storage {
    /// The lock file, which keeps other processes out of the data directory until dropped.
    _lock: File,
    identity: Mutex<Identity>,
    log: LogStore,
    registry: SharedRegistry,
    pack_writer: JoinHandle<()>,
}

impl Storage {
    /// Opens `data_dir`, or creates it. The registry's events are published to `events`.
    ///
    /// # Errors
    /// Any [`StorageError`]; each says what to do.
    pub async fn open(data_dir: &Path, events: EventHub) -> Result<Self, StorageError> {
        Self::open_with_log_files_of(data_dir, events, log::FILE_BYTES).await
    }

    /// Opens `data_dir` like [`open`](Self::open), but rotates log files at `log_file_bytes` bytes. For tests that need
    /// many log files.
    ///
    /// # Errors
    /// Any [`StorageError`].
    pub async fn open_with_log_files_of(
        data_dir: &Path,
        events: EventHub,
        log_file_bytes: usize,
    ) -> Result<Self, StorageError> {
        let data_dir = data_dir.to_owned();
        let folder = data_dir.clone();
        let opened = threads::blocking(move || Self::open_blocking(&folder, events, log_file_bytes)).await;
        opened.unwrap_or_else(|error| Err(StorageError::io("open", &data_dir, &io::Error::other(error))))
    }

    fn open_blocking(data_dir: &Path, events: EventHub, log_file_bytes: usize) -> Result<Self, StorageError> {
        StorageError::check_platform(data_dir)?;
        let log_folder = data_dir.join("log");
        for folder in [data_dir, &log_folder] {
            create_folder_durably(folder).map_err(|error| StorageError::io("create", folder, &error))?;
        }
        let lock = lock(data_dir)?;
        if let Err(error) = restrict_to_owner(data_dir, &OWN_FILES) {
            tracing::warn!(folder = %data_dir.display(), %error, "other users may read this node's data: chmod it");
        }
        let known = Identity::load(data_dir)?;
        let verified = Verified::new(data_dir)?;
        let open_log = || {
            // A new node creates and syncs its log before it writes the identity file. So if the identity file exists
            // and the log does not, the log has been lost.
            let log = LogStore::open(&log_folder, known.is_some(), log_file_bytes)?;
            let identity = check_identity(data_dir, known.clone(), &log)?;
            identity.save(data_dir).map(|()| (log, identity))
        };
        let (log, identity) = match open_log() {
            Err(StorageError::DiskFull { .. }) => {
                verified.free_space()?;
                open_log()?
            }
            opened => opened?,
        };
        let (snapshots, state) = verified.restore(log.last_purged())?;
        let registry = SharedRegistry::new(state, snapshots, events, log.last());
        let pack_writer = spawn(pack_writer::run(registry.clone()));
        Ok(Self { _lock: lock, identity: Mutex::new(identity), log, registry, pack_writer })
    }

    /// Returns the node's identity.
    pub fn identity(&self) -> Identity {
        self.identity.lock().clone()
    }

    /// Saves the id of this node's cluster durably. Blocks on I/O.
    ///
    /// # Errors
    /// File system errors.
    pub fn save_cluster_id(&self, cluster_id: &str) -> Result<(), StorageError> {
        let mut identity = self.identity.lock();
        if identity.cluster_id.as_deref() == Some(cluster_id) {
            return Ok(());
        }
        let changed = Identity { cluster_id: Some(cluster_id.to_owned()), ..identity.clone() };
        changed.save(self.data_dir())?;
        *identity = changed;
        Ok(())
    }

    /// Increases the stored incarnation (start count) after another process has run from a copy of this directory. The
    /// next start then uses a higher incarnation than the other process did. Blocks on I/O.
    pub(in crate::raft) fn skip_used_incarnations(&self) -> Result<(), StorageError> {
        let mut identity = self.identity.lock();
        let used = self.registry.read(|registry| registry.incarnation_of(identity.node_id));
        // `used` may be too low, because the local registry may not have applied the duplicate process's commands yet.
        // So always increase the incarnation by at least one.
        identity.incarnation = used.max(identity.incarnation + 1);
        identity.save(self.data_dir())
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> &Path {
        &self.registry.dir.path
    }

    /// Returns a handle to the Raft log.
    pub fn log(&self) -> LogStore {
        self.log.clone()
    }

    /// Returns a handle to the Raft state machine.
    pub fn state_machine(&self) -> StateMachine {
        StateMachine::new(self.registry.clone())
    }

    /// Returns this node's copy of the registry.
    pub fn registry(&self) -> &SharedRegistry {
        &self.registry
    }

    /// Describes a write failure for operators, if one has occurred: the path, the cause and the remedy.
    pub(in crate::raft) fn failure(&self) -> Option<String> {
        let dir = &self.registry.dir;
        self.log.failure().map(|reason| dir.write_problem("log", &reason)).or_else(|| dir.failure())
    }

    /// Waits for a failure that openraft may not notice, and describes it.
    pub(in crate::raft) async fn failed(&self) -> String {
        self.registry.dir.failed().await
    }

    /// Makes a checkpoint, so that the next start replays no log, and closes the directory.
    /// Call it after `Raft::shutdown`.
    ///
    /// # Errors
    /// Disk errors. The directory can still be opened again.
    pub async fn close(self) -> Result<(), StorageError> {
        let data_dir = self.data_dir().to_owned();
        let status = self.registry.snapshots.status();
        let covered = status.current.and_then(|file| file.meta.last_log_id);
        if self.failure().is_none()
            && (status.is_damaged || covered < self.registry.last_applied())
            && let Ok(Err(error)) = timeout(LAST_CHECKPOINT_MAX, self.registry.save(self.registry.state())).await
        {
            tracing::info!(%error, "no last checkpoint was made: the next start replays the log");
        }
        self.stop_writers();
        let closed = threads::blocking(move || self.close_blocking()).await;
        closed.unwrap_or_else(|error| Err(StorageError::io("close", &data_dir, &io::Error::other(error))))
    }

    fn close_blocking(self) -> Result<(), StorageError> {
        self.registry.dir.wait_for_writes();
        let io = |error| StorageError::io("close", self.data_dir(), &error);
        let mut identity = self.identity.lock().clone();
        if !identity.log_started && !self.log.is_pristine() {
            identity.log_started = true;
            identity.save(self.data_dir())?;
        }
        self.log.close().map_err(io)
    }

    fn stop_writers(&self) {
        self.pack_writer.abort();
        self.registry.dir.close();
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        self.stop_writers();
    }
}

/// Locks a data directory against other processes, as long as the returned file is open. Blocks on I/O.
pub(in crate::raft) fn lock(data_dir: &Path) -> Result<File, StorageError> {
    let path = data_dir.join("lock");
    let file = open_lock(&path).map_err(|error| StorageError::io("open", &path, &error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(StorageError::InUse { folder: data_dir.to_owned() }),
        Err(TryLockError::Error(error)) => Err(StorageError::io("lock", &path, &error)),
    }
}

/// Returns the identity that the node starts with. Fails if the identity file or the log has been deleted.
fn check_identity(data_dir: &Path, known: Option<Identity>, log: &LogStore) -> Result<Identity, StorageError> {
    let pristine = log.is_pristine();
    let garbled = |path: &str, detail: &str| {
        let path = data_dir.join(path);
        let detail = detail.to_owned();
        Err(StorageError::Damaged { path, detail })
    };
    let identity = match known {
        None if !pristine => return garbled("identity.json", "it is missing, but there is a log"),
        Some(identity) if identity.log_started && pristine => return garbled("log", "the log is gone"),
        known => known.unwrap_or_else(Identity::fresh),
    };
    Ok(Identity { incarnation: identity.incarnation + 1, log_started: !pristine, ..identity })
}
