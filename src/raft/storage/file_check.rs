//! Checks that a running node's files are still those that its next start needs. It reports, and has a
//! missing checkpoint made again.
//!
//! Writes to an open file succeed after it was deleted or replaced, so the node would not notice otherwise. The content
//! of the Raft snapshot and the packs is verified by `member::repair`.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use tokio::time::{Instant, sleep};
use tracing::{error, info};

use super::{
    Storage,
    binding::{self, RecordFile},
    identity::{self, Identity},
    log::{LogStore, has_damage},
    packs,
    state::shared_registry::SharedRegistry,
};
use crate::{
    platform::files::file_id,
    raft::types::NodeNumber,
    util::{open_files::shortage, threads},
};

const CHECK_EVERY: Duration = Duration::from_secs(3);
const READ_LOG_EVERY: Duration = Duration::from_hours(1);

/// Compares a data directory with what its node has written.
#[derive(Debug)]
pub struct FileCheck {
    node: NodeNumber,
    log: LogStore,
    registry: SharedRegistry,
    open_files: BTreeMap<PathBuf, OpenFile>,
    /// A new node has no binding until it has found its peers.
    had_binding: bool,
}

/// What earlier checks have seen of a file that the node keeps open.
#[derive(Debug)]
struct OpenFile {
    id: (u64, u64),
    length: u64,
    is_damaged: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    Present,
    OfCheckpoint,
    /// It stays the same file, and never shrinks.
    Open,
    Identity,
    Binding,
}

impl FileCheck {
    /// Prepares the check of this storage. It does no I/O, and does not keep the directory locked.
    pub fn new(storage: &Storage) -> Self {
        let node = storage.identity().node_id;
        let log = storage.log();
        let registry = storage.registry().clone();
        Self { node, log, registry, open_files: BTreeMap::new(), had_binding: false }
    }

    /// Runs until the node stops.
    pub(in crate::raft) async fn run(mut self) {
        let mut read_at = Instant::now();
        loop {
            let reads_log = read_at.elapsed() >= READ_LOG_EVERY;
            if reads_log {
                read_at = Instant::now();
            }
            let checked = threads::blocking(move || {
                if reads_log {
                    self.read_log();
                }
                (self.fault(), self)
            });
            let Ok((fault, check)) = checked.await else { return };
            self = check;
            self.report(fault);
            sleep(CHECK_EVERY).await;
        }
    }

    /// Describes the first file that is not as expected. Blocks on I/O.
    pub fn fault(&mut self) -> Option<String> {
        self.had_binding |= self.registry.dir.path.join(binding::FILE).exists();
        let files = self.expected_files();
        self.open_files.retain(|path, _| files.contains_key(path));
        files.iter().find_map(|(path, expected)| {
            let fault = match self.check(path, *expected).err()? {
                error if shortage(&error.to_string()).is_some() => return None,
                error if error.kind() == io::ErrorKind::NotFound => "is gone".to_owned(),
                error => format!("is unusable ({error})"),
            };
            // The node itself may have deleted the file meanwhile.
            if self.expected_files().get(path)? == &Expected::OfCheckpoint {
                self.registry.snapshots.note_damage();
            }
            Some(format!("{} {fault}", path.display()))
        })
    }

    /// Verifies the checksums of the log, for the next [`fault`](Self::fault). Blocks on I/O.
    pub fn read_log(&mut self) {
        for path in self.log_files() {
            if let Some(file) = self.open_files.get_mut(&path)
                && let Ok(content) = fs::read(&path)
            {
                // The library may panic on a damaged file.
                file.is_damaged = std::panic::catch_unwind(|| has_damage(&content)).unwrap_or(true);
            }
        }
    }

    fn log_files(&self) -> Vec<PathBuf> {
        self.log.file_names().iter().map(|name| self.registry.dir.path.join("log").join(name)).collect()
    }

    fn expected_files(&self) -> BTreeMap<PathBuf, Expected> {
        let dir = &self.registry.dir.path;
        let mut files = BTreeMap::new();
        files.extend([
            (dir.clone(), Expected::Present),
            (dir.join("lock"), Expected::Open),
            (dir.join(identity::FILE), Expected::Identity),
            (dir.join(packs::FOLDER), Expected::Present),
        ]);
        if self.had_binding {
            files.insert(dir.join(binding::FILE), Expected::Binding);
        }
        if let Some(file) = self.registry.snapshots.status().current {
            let of_database = file.database.iter().flat_map(|database| database.paths(&self.registry.dir));
            files.extend(of_database.chain([file.path]).map(|path| (path, Expected::OfCheckpoint)));
        }
        files.extend(self.log_files().into_iter().map(|path| (path, Expected::Open)));
        files
    }

    fn check(&mut self, path: &Path, expected: Expected) -> io::Result<()> {
        let metadata = fs::metadata(path)?;
        let require = |holds: bool, fault: &str| if holds { Ok(()) } else { Err(io::Error::other(fault)) };
        match expected {
            Expected::Present | Expected::OfCheckpoint => Ok(()),
            Expected::Binding => RecordFile::open(&self.registry.dir.path, self.node).map(drop),
            Expected::Identity => {
                let identity = Identity::parse(&fs::read(path)?).map_err(io::Error::other)?;
                require(identity.node_id == self.node, "it belongs to another node")
            }
            Expected::Open => {
                let id = file_id(&metadata);
                let length = metadata.len();
                let seen = self.open_files.entry(path.to_owned()).or_insert(OpenFile { id, length, is_damaged: false });
                require(seen.id == id, "it was replaced")?;
                require(seen.length <= length, "it was shortened")?;
                seen.length = length;
                require(!seen.is_damaged, "it is damaged")
            }
        }
    }

    fn report(&self, fault: Option<String>) {
        let problem =
            fault.map(|fault| format!("this node's data may not survive a restart, so take a backup now: {fault}"));
        let before = std::mem::replace(&mut *self.registry.dir.file_problem.lock(), problem.clone());
        match &problem {
            _ if problem == before => {}
            Some(problem) => error!("{problem}"),
            None => info!("this node's data directory is complete again"),
        }
    }
}
