//! Data directory errors.

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::util::open_files;

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// Another process is using the directory.
    #[error("the data directory {folder} is used by another process: stop that process, or give this node its own")]
    InUse {
        /// The directory.
        folder: PathBuf,
    },
    /// A file or directory is not writable.
    #[error("{path} cannot be written ({detail}): give this user write access, or choose another data directory")]
    NotWritable {
        /// The file or directory.
        path: PathBuf,
        /// The system's message.
        detail: String,
    },
    /// The disk is full.
    #[error("the disk of {path} is full: free some space and start again")]
    DiskFull {
        /// The file or directory.
        path: PathBuf,
    },
    /// A file that cannot be rebuilt is damaged.
    #[error(
        "{path} is damaged ({detail}): acknowledged data may be lost, so this node does not start. Restore the data \
         directory from a copy of its latest state, not an older one; or, if the other members are a majority, \
         move the data directory away and start again: the node joins as a new one. Without either, give \
         `roomraft restore` a backup"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// A description of the damage.
        detail: String,
    },
    /// The file system failed.
    #[error("cannot {action} {path}: {detail}")]
    Io {
        /// The failed operation, as a verb.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's message.
        detail: String,
    },
}

impl StorageError {
    /// Fails on platforms that do not support the Raft log.
    pub(in crate::raft) fn check_platform(path: &Path) -> Result<(), Self> {
        crate::platform::RAFT_UNSUPPORTED.map_or(Ok(()), |reason| Err(Self::io("use", path, &io::Error::other(reason))))
    }

    /// For a file that a start needs, and cannot read or verify.
    pub(super) fn unreadable(path: &Path, error: &io::Error) -> Self {
        let detail = error.to_string();
        if error.kind() == io::ErrorKind::PermissionDenied || open_files::shortage(&detail).is_some() {
            return Self::io("open", path, error);
        }
        Self::Damaged { path: path.to_owned(), detail }
    }

    pub(in crate::raft) fn io(action: &'static str, path: &Path, error: &io::Error) -> Self {
        let path = path.to_owned();
        let detail = error.to_string();
        match error.kind() {
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => Self::NotWritable { path, detail },
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::DiskFull { path },
            _ if open_files::shortage(&detail).is_some() => {
                Self::Io { action, path, detail: format!("{detail}: {}", open_files::ADVICE) }
            }
            _ => Self::Io { action, path, detail },
        }
    }
}

/// Returns the error for stored data that cannot be read.
pub(super) fn damaged(problem: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem)
}
