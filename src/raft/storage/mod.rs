//! The data directory of a node: its identity, its Raft log, its state machine and its Raft snapshots.
//!
//! ```text
//! DATA/lock            locked while a process uses the directory
//! DATA/identity.json   the node id, its cluster, how often it was started
//! DATA/log/            the Raft log and the vote: the source of truth
//! DATA/snapshots/      the newest Raft snapshot: the source of truth for entries purged from the log
//! DATA/sled/           the state machine's store: rebuilt from snapshot and log if it may be damaged
//! DATA/sled.clean      marker of a clean shutdown, removed at the next start: the store is complete
//! DATA/rejected.json   why the cluster has rejected a node of this directory, if it has
//! DATA/outdated-NODE/  the files of a node that was rejected as outdated
//! ```

pub(in crate::raft) mod binding;
pub(in crate::raft) mod disk;
pub(in crate::raft) mod error;
pub(in crate::raft) mod files;
pub(in crate::raft) mod identity;
#[cfg_attr(not(unix), path = "unsupported_log.rs")]
pub(in crate::raft) mod log;
pub(in crate::raft) mod rejection;
pub(in crate::raft) mod snapshots;
pub(in crate::raft) mod state;

use std::{
    fs::{File, TryLockError},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::{Mutex, RwLock};

use self::{
    error::StorageError,
    files::create_folder_durably,
    identity::Identity,
    log::LogStore,
    snapshots::SnapshotFolder,
    state::{
        StateMachine,
        clean_mark::{self, CleanMark},
        restore::{remove_unclean, restore},
        shared_registry::{Core, SharedRegistry},
        store::Store,
        write_behind,
    },
};
use super::types::TypeConfig;
use crate::{
    adapter::EventHub,
    util::{
        open_files,
        private_files::{open_lock, restrict_to_owner},
        threads,
    },
};

/// Names of the files and subdirectories that a node creates in its data directory.
const OWN_FILES: [&str; 13] = [
    "lock",
    "identity.json",
    "secret-checked",
    "crash-markers",
    "identity.tmp",
    "binding.json",
    "binding.json.new",
    "log",
    "snapshots",
    "sled",
    "sled.clean",
    "rejected.json",
    "rejected.tmp",
];

/// A handle to an openraft instance that uses this module's state machine.
pub type RaftHandle = openraft::Raft<TypeConfig, StateMachine>;

/// A node's data directory. Dropping it without [`close`](Self::close) is like a crash: nothing that was acknowledged
/// is lost, and the next start rebuilds the store.
#[derive(Debug)]
pub struct Storage {
    data_dir: PathBuf,
    /// The lock file, which keeps other processes out of the data directory until dropped.
    _lock: File,
    identity: Mutex<Identity>,
    log: LogStore,
    state_machine: StateMachine,
    registry: SharedRegistry,
    snapshots: SnapshotFolder,
}

impl Storage {
    /// Opens `data_dir`, or creates it. The registry's events are published to `events`.
    ///
    /// # Errors
    /// Any [`StorageError`]; each says what to do.
    pub async fn open(data_dir: &Path, events: EventHub) -> Result<Self, StorageError> {
        Self::open_with_log_files_of(data_dir, events, log::FILE_BYTES).await
    }

    /// Like [`open`](Self::open), but rotates log files at `log_file_bytes` bytes. For tests that need many log files.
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
        let snapshot_folder = data_dir.join("snapshots");
        let io = |error| StorageError::io("open", &snapshot_folder, &error);
        // Remove crash leftovers before writing anything, because they may have filled the disk.
        let snapshots = SnapshotFolder::open(snapshot_folder.clone()).map_err(io)?;
        remove_unclean(data_dir).map_err(|error| StorageError::io("remove", &data_dir.join("sled"), &error))?;
        // A new node creates and syncs its log before it writes the identity file. So if the identity file exists and
        // the log does not, the log has been lost.
        let log = LogStore::open(&log_folder, known.is_some(), log_file_bytes)?;
        let identity = check_identity(data_dir, known, &log)?;
        identity.save(data_dir)?;

        let newest = snapshots.newest().map_err(io)?;
        let core = Core::new(restore(data_dir, newest.as_ref())?);
        if core.applied.last_applied < log.last_purged() {
            let detail = "no intact snapshot holds the entries that were purged from the log".to_owned();
            return Err(StorageError::Damaged { path: snapshot_folder, detail });
        }
        let core = Arc::new(RwLock::new(core));
        let registry = SharedRegistry::new(Arc::clone(&core), write_behind::start(core, data_dir), events);
        let state_machine = StateMachine::new(data_dir, registry.clone(), snapshots.clone(), newest);
        let (data_dir, identity) = (data_dir.to_owned(), Mutex::new(identity));
        Ok(Self { data_dir, _lock: lock, identity, log, state_machine, registry, snapshots })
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
        changed.save(&self.data_dir)?;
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
        identity.save(&self.data_dir)
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Returns a handle to the Raft log.
    pub fn log(&self) -> LogStore {
        self.log.clone()
    }

    /// Returns a handle to the Raft state machine.
    pub fn state_machine(&self) -> StateMachine {
        self.state_machine.clone()
    }

    /// Returns this node's copy of the registry.
    pub fn registry(&self) -> &SharedRegistry {
        &self.registry
    }

    /// Returns the directory of Raft snapshots.
    pub fn snapshots(&self) -> &SnapshotFolder {
        &self.snapshots
    }

    /// Describes a write failure for operators, if one has occurred: the path, the cause and the remedy.
    pub(in crate::raft) fn failure(&self) -> Option<String> {
        let log = self.log.failure().map(|reason| (self.data_dir.join("log"), reason));
        let store = || self.registry.failure().map(|reason| (self.data_dir.join("sled"), reason));
        let snapshots = || self.snapshots.failure().map(|reason| (self.data_dir.join("snapshots"), reason));
        let (path, reason) = log.or_else(store).or_else(snapshots)?;
        let advice = open_files::shortage(&reason).map_or("free some space or repair the disk", |_| open_files::ADVICE);
        Some(format!("{} cannot be written ({reason}): {advice}, and start this node again", path.display()))
    }

    /// Closes the directory cleanly, so that the next start need not rebuild the store. Call it after `Raft::shutdown`.
    ///
    /// # Errors
    /// Disk errors. The directory can still be opened again.
    pub async fn close(self) -> Result<(), StorageError> {
        let data_dir = self.data_dir.clone();
        let stopped = self.registry.stop_writer().await;
        let closed = threads::blocking(move || self.close_blocking(stopped)).await;
        closed.unwrap_or_else(|error| Err(StorageError::io("close", &data_dir, &io::Error::other(error))))
    }

    fn close_blocking(self, stopped: io::Result<(Arc<Store>, CleanMark)>) -> Result<(), StorageError> {
        let io = |error| StorageError::io("close", &self.data_dir, &error);
        let mut identity = self.identity.lock().clone();
        if !identity.log_started && !self.log.is_pristine() {
            identity.log_started = true;
            identity.save(&self.data_dir)?;
        }
        self.log.close().map_err(io)?;
        let (store, mark) = stopped.map_err(io)?;
        store.close().map_err(io)?;
        // Do not sync recursively: another thread may be deleting a replaced store.
        files::sync_folder(&self.data_dir.join("sled")).map_err(io)?;
        clean_mark::save(&self.data_dir, &mark).map_err(io)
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
        let (path, detail) = (data_dir.join(path), detail.to_owned());
        Err(StorageError::Damaged { path, detail })
    };
    let identity = match known {
        None if !pristine => return garbled("identity.json", "it is missing, but there is a log"),
        Some(identity) if identity.log_started && pristine => return garbled("log", "the log is gone"),
        known => known.unwrap_or_else(Identity::fresh),
    };
    Ok(Identity { incarnation: identity.incarnation + 1, log_started: !pristine, ..identity })
}
