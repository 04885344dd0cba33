//! Records that a data directory is outdated or a copy, and sets outdated files aside.
//!
//! The rejection is saved to disk because a later start might not detect the problem again. One sign of an outdated
//! directory is a start count that the cluster has already seen. But every restart increments the count, so that sign
//! eventually disappears. Another sign is a log that lacks an acknowledged entry. But a new leader does not know which
//! entries the node acknowledged to the previous leader.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use super::{
    binding::RecordFile,
    error::StorageError,
    files::{create_folder_durably, rename_durably, replace_durably, sync_folder},
    identity::Identity,
};
use crate::{quic::ClusterId, raft::types::NodeNumber};

const FILE: &str = "rejected.json";
/// The files to move aside when a data directory is outdated. The identity file is moved last. If a crash interrupts
/// the move, the next start still finds the rejected node's identity, and moves the remaining files.
const NODE_FILES: [&str; 8] =
    ["sled.clean", "sled", "log", "snapshots", "checkpoint", "packs", "binding.json", "identity.json"];

/// Why a data directory was rejected as outdated or as a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(in crate::raft) enum Cause {
    #[error("the processes at {first} and {second} have the same node id, because a data directory was copied")]
    Copy { first: String, second: String },
    #[error("this is start {own} of the node, but the cluster has already seen start {known}")]
    RepeatedStart { own: u64, known: u64 },
    #[error("its log lacks entry {acknowledged}, which the node had acknowledged")]
    LostEntries { acknowledged: u64 },
    #[error("the cluster has newer commands from another process with this node's id")]
    Superseded,
    /// The cluster accepted a command from this process, which shows that the local data directory is up to date.
    /// Later, another process took over the node id. This cause is never saved to disk.
    #[error("a process with a copy of this node's data directory has written to the cluster")]
    Displaced,
}

impl Cause {
    pub(in crate::raft) fn is_copy(&self) -> bool {
        matches!(self, Self::Copy { .. })
    }
}

/// The record of a rejected node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in crate::raft) struct Rejection {
    pub(in crate::raft) node: NodeNumber,
    pub(in crate::raft) cluster_id: ClusterId,
    /// The addresses of the other members.
    pub(in crate::raft) peers: Vec<String>,
    pub(in crate::raft) cause: Cause,
}

impl Rejection {
    /// Reads the record, if there is one. Blocks on I/O.
    pub(in crate::raft) fn load(data_dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = data_dir.join(FILE);
        if !path.exists() {
            return Ok(None);
        }
        let text = fs::read(&path).map_err(|error| StorageError::io("read", &path, &error))?;
        serde_json::from_slice(&text)
            .map(Some)
            .map_err(|error| StorageError::Damaged { path, detail: error.to_string() })
    }

    /// Saves the record durably. Blocks on I/O.
    pub(in crate::raft) fn save(&self, data_dir: &Path) -> io::Result<()> {
        replace_durably(&data_dir.join(FILE), &serde_json::to_vec_pretty(self)?)
    }

    /// Whether `data_dir` still belongs to the rejected node and has not been recovered into a new cluster. Blocks on
    /// I/O.
    pub(in crate::raft) fn applies_to(&self, data_dir: &Path) -> Result<bool, StorageError> {
        if Identity::load(data_dir)?.is_none_or(|identity| identity.node_id != self.node) {
            return Ok(false);
        }
        let record =
            RecordFile::open(data_dir, self.node).map_err(|error| StorageError::io("read", data_dir, &error))?;
        Ok(record.binding().cluster_id().is_none_or(|cluster_id| cluster_id == self.cluster_id))
    }

    /// Moves the node's files to a subdirectory. `data_dir` itself is not renamed, since it may be a mount point. The
    /// caller must hold the directory's lock. Blocks on I/O.
    pub(in crate::raft) fn set_aside(&self, data_dir: &Path) -> io::Result<PathBuf> {
        let name = format!("outdated-{:016x}", self.node);
        let mut target = data_dir.join(&name);
        let mut number = 1;
        // Pick an unused directory name: files of the same node may have been set aside before.
        while NODE_FILES.iter().any(|file| target.join(file).exists() && data_dir.join(file).exists()) {
            number += 1;
            target = data_dir.join(format!("{name}-{number}"));
        }
        create_folder_durably(&target)?;
        for file in NODE_FILES.iter().filter(|file| data_dir.join(file).exists()) {
            rename_durably(&data_dir.join(file), &target.join(file))?;
            sync_folder(data_dir)?;
        }
        Ok(target)
    }

    /// Returns the cause and the remedy, for operators.
    pub(in crate::raft) fn message(&self, data_dir: &Path) -> String {
        let path = data_dir.display();
        let cause = &self.cause;
        if cause.is_copy() {
            return format!(
                "{cause}. This one came second and is refused: move {path} away or give an empty --data-dir, and it joins as a \
                 new member"
            );
        }
        format!(
            "the data directory {path} is outdated: {cause}. It was rolled back to an older copy, or its disk lost synced \
             writes. On restart the node sets these files aside and joins as a new member"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::storage::binding::Binding;

    fn fill(data_dir: &Path, cluster_id: ClusterId, log: &str) {
        Identity { node_id: 5, ..Identity::fresh() }.save(data_dir).unwrap();
        RecordFile::open(data_dir, 5).unwrap().update(|_| Some(Binding::Member { cluster_id })).unwrap();
        fs::write(data_dir.join("log"), log).unwrap();
    }

    fn rejection() -> Rejection {
        Rejection { node: 5, cluster_id: ClusterId(1), peers: Vec::new(), cause: Cause::Superseded }
    }

    #[test]
    fn moving_outdated_files_is_resumable_and_never_overwrites() {
        let directory = tempfile::tempdir().unwrap();
        let data_dir = directory.path();
        let rejection = rejection();
        fill(data_dir, rejection.cluster_id, "first");
        let first = rejection.set_aside(data_dir).unwrap();
        assert!(!rejection.applies_to(data_dir).unwrap());
        fs::rename(first.join("identity.json"), data_dir.join("identity.json")).unwrap();
        assert!(rejection.applies_to(data_dir).unwrap());
        assert_eq!(rejection.set_aside(data_dir).unwrap(), first);

        fill(data_dir, rejection.cluster_id, "second");
        let second = rejection.set_aside(data_dir).unwrap();
        assert_eq!([first, second].map(|path| fs::read_to_string(path.join("log")).unwrap()), ["first", "second"]);
    }

    #[test]
    fn rejected_data_directory_is_usable_again_after_recovery() {
        let directory = tempfile::tempdir().unwrap();
        fill(directory.path(), ClusterId(2), "");
        assert!(!rejection().applies_to(directory.path()).unwrap());
    }
}
