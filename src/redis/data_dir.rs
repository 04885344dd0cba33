//! A node's data directory on Redis. It keeps the node's id, a random number.
//!
//! A stable id lets a restarted server reuse its server id without waiting for its old lease to expire.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Write},
    path::{Path, PathBuf},
};

use crate::{
    adapter::{AdapterError, AdapterResult, CRASH_MARKERS_FILE},
    model::NodeId,
    util::{
        private_files::{create_file, create_folder, open_lock, restrict_to_owner},
        raft_folder::has_raft_node,
    },
};

/// Name of the file in the data directory that stores the node id.
const FILE: &str = crate::util::raft_folder::REDIS_IDENTITY_FILE;

/// A node's id and the exclusive lock on its data directory.
#[derive(Debug)]
pub(super) struct DataDir {
    pub(super) node_id: NodeId,
    pub(super) path: PathBuf,
    /// Whether a Raft node has used this directory.
    pub(super) has_raft_data: bool,
    _lock: File,
}

impl DataDir {
    /// Reads the id from `folder`, or makes a random one if there is none. Blocks.
    pub(super) fn open(folder: &Path) -> AdapterResult<Self> {
        let unusable =
            |error: io::Error| fault(folder, &format!("cannot be used ({error}): give a folder to write in"));
        // The program may change its working directory, and the status names this path.
        let folder = &std::path::absolute(Path::new(".").join(folder)).map_err(unusable)?;
        create_folder(folder).map_err(unusable)?;
        let lock = open_lock(&folder.join("lock")).map_err(unusable)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(fault(folder, "is in use by another process: stop it, or give another folder"));
            }
            Err(TryLockError::Error(error)) => return Err(unusable(error)),
        }
        if let Err(error) = restrict_to_owner(folder, &["lock", FILE, "secret-checked", CRASH_MARKERS_FILE]) {
            tracing::warn!(folder = %folder.display(), %error, "other users may read this node's id: chmod it");
        }
        let path = folder.join(FILE);
        let has_raft_data = has_raft_node(folder);
        match fs::read_to_string(&path) {
            Ok(text) => match text.trim().parse().ok().filter(|number| *number > 0) {
                Some(number) => {
                    Ok(Self { node_id: NodeId(number), path: folder.to_owned(), has_raft_data, _lock: lock })
                }
                None => Err(fault(folder, &format!("has a damaged file {FILE}: remove that file"))),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                // 53 bits, since some JSON readers cannot hold larger whole numbers exactly.
                let number: u64 = rand::random_range(1..1 << 53);
                let new = folder.join(format!("{FILE}.new"));
                let written = create_file(&new).and_then(|mut file| {
                    file.write_all(number.to_string().as_bytes())?;
                    // Sync before the rename, or a power failure could leave an empty file that fails the next start.
                    file.sync_all()
                });
                written.and_then(|()| fs::rename(&new, &path)).map_err(unusable)?;
                Ok(Self { node_id: NodeId(number), path: folder.to_owned(), has_raft_data, _lock: lock })
            }
            Err(error) => Err(unusable(error)),
        }
    }

    /// Returns a blocking function that describes what has made the directory unusable since it was opened.
    pub(super) fn check(&self) -> impl FnOnce() -> Option<String> + use<> {
        let folder = self.path.clone();
        let node_id = self.node_id;
        move || {
            let writable = File::options().write(true).open(folder.join("lock"));
            let cause = match writable.and_then(|_| fs::read_to_string(folder.join(FILE))).map_err(|error| error.kind())
            {
                Ok(text) if text.trim().parse() != Ok(node_id.0) => "has the id of another node",
                Err(io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => "has lost its files",
                Err(io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem) => "cannot be written",
                // Other errors, such as too many open files, prove nothing about the directory.
                _ => return None,
            };
            Some(format!(
                "the data directory {} {cause}, so crash markers and lost rooms may not be kept: repair it, and restart this node",
                folder.display()
            ))
        }
    }
}

fn fault(folder: &Path, problem: &str) -> AdapterError {
    AdapterError::Startup(format!("{} {problem}", folder.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_id_persists_and_directory_is_locked() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("a/b");
        let first = DataDir::open(&data).unwrap();
        let busy = DataDir::open(&data).unwrap_err().to_string();
        assert!(busy.contains("in use"), "{busy}");
        let number = first.node_id;
        drop(first);
        assert_eq!(DataDir::open(&data).unwrap().node_id, number);
        fs::write(data.join(FILE), "what").unwrap();
        let damaged = DataDir::open(&data).unwrap_err().to_string();
        assert!(damaged.contains(FILE), "{damaged}");
    }
}
