//! The file that records a node's *binding*: the cluster that it belongs to or is joining.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};

use super::error::damaged;
use crate::{
    quic::ClusterId,
    raft::types::{Member, NodeNumber},
    util::private_files::create_file,
};

/// Name of the file in the data directory that stores the binding.
pub(super) const FILE: &str = "binding.json";

/// Maximum size of the record file, in bytes.
const RECORD_BYTES_MAX: u64 = 64 * 1024;

/// A node's cluster, and its progress in founding or joining it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum Binding {
    /// This node does not belong to a cluster yet.
    #[default]
    Fresh,
    /// This node wants to create a cluster, and is collecting pledges (promises to join) from its peers.
    Collecting { cluster_id: ClusterId },
    /// This node has all pledges and is initialising the cluster.
    Founding {
        cluster_id: ClusterId,
        /// The initial members.
        members: Vec<(NodeNumber, Member)>,
    },
    /// This node has pledged to join a cluster that another node is founding.
    Pledged {
        cluster_id: ClusterId,
        /// The node that collects the pledges.
        founder: NodeNumber,
        /// The founder's advertised address.
        founder_address: String,
    },
    /// This node is joining an existing cluster.
    Joining { cluster_id: ClusterId },
    /// This node is a member of the cluster.
    Member { cluster_id: ClusterId },
    /// This node has left its cluster permanently, and cannot join another.
    Left { cluster_id: ClusterId },
}

impl Binding {
    /// Returns the cluster from which this node accepts log entries.
    pub(in crate::raft) fn cluster_id(&self) -> Option<ClusterId> {
        match self {
            Self::Fresh | Self::Left { .. } => None,
            Self::Collecting { cluster_id }
            | Self::Founding { cluster_id, .. }
            | Self::Pledged { cluster_id, .. }
            | Self::Joining { cluster_id }
            | Self::Member { cluster_id } => Some(*cluster_id),
        }
    }

    /// Returns the cluster id, once the cluster is known to exist. The node announces this id to its peers.
    pub(in crate::raft) fn firm_cluster_id(&self) -> Option<ClusterId> {
        match self {
            Self::Joining { cluster_id } | Self::Member { cluster_id } => Some(*cluster_id),
            _ => None,
        }
    }
}

/// A node's id and binding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct NodeRecord {
    pub(in crate::raft) node: NodeNumber,
    pub(in crate::raft) binding: Binding,
}

/// Stores a [`NodeRecord`] in a file. A change is on disk before readers see it.
#[derive(Debug)]
pub(in crate::raft) struct RecordFile {
    path: PathBuf,
    record: RwLock<NodeRecord>,
    /// Lock that serializes writes to the file.
    writing: Mutex<()>,
}

impl RecordFile {
    /// Reads the record of `node` in its data directory. Without a file the binding is [`Binding::Fresh`]. Blocks on
    /// I/O.
    ///
    /// # Errors
    /// File system errors; `InvalidData` if the file is not a valid record, or is another node's.
    pub(in crate::raft) fn open(folder: &Path, node: NodeNumber) -> io::Result<Self> {
        let path = folder.join(FILE);
        let record = match File::open(&path) {
            Ok(file) => read(file)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => NodeRecord { node, binding: Binding::Fresh },
            Err(error) => return Err(error),
        };
        if record.node != node {
            // Do not overwrite the file, which may record a promise to join a cluster. A node that forgets its promise
            // could help to form a second cluster.
            return Err(damaged(format!(
                "it belongs to node {:016x}: empty the whole data directory, not a part of it",
                record.node
            )));
        }
        Ok(Self { path, record: RwLock::new(record), writing: Mutex::default() })
    }

    pub(in crate::raft) fn binding(&self) -> Binding {
        self.record.read().binding.clone()
    }

    /// Calls `change` with the current binding and saves the result, unless it is `None`. Returns the binding now in
    /// effect. Blocks on I/O.
    ///
    /// # Errors
    /// File system errors; the binding is then unchanged.
    pub(in crate::raft) fn update(&self, change: impl FnOnce(&Binding) -> Option<Binding>) -> io::Result<Binding> {
        let _writing = self.writing.lock();
        let present = self.record.read().clone();
        let Some(binding) = change(&present.binding).filter(|next| *next != present.binding) else {
            return Ok(present.binding);
        };
        let record = NodeRecord { node: present.node, binding };
        write(&self.path, &record)?;
        *self.record.write() = record.clone();
        Ok(record.binding)
    }
}

fn read(file: File) -> io::Result<NodeRecord> {
    if file.metadata()?.len() > RECORD_BYTES_MAX {
        return Err(damaged("it is too long"));
    }
    serde_json::from_reader(io::BufReader::new(file)).map_err(damaged)
}

fn write(path: &Path, record: &NodeRecord) -> io::Result<()> {
    let temporary = path.with_extension("json.new");
    let mut file = create_file(&temporary)?;
    file.write_all(&serde_json::to_vec_pretty(record).map_err(io::Error::other)?)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binding_file_persists_and_cannot_be_opened_by_another_node() {
        let folder = tempfile::tempdir().expect("a folder");
        let first = RecordFile::open(folder.path(), 5).expect("made");
        assert_eq!(first.binding(), Binding::Fresh);
        let pledged =
            Binding::Pledged { cluster_id: ClusterId(u128::MAX), founder: 7, founder_address: "a:1".to_owned() };
        assert_eq!(first.update(|_| Some(pledged.clone())).expect("written"), pledged);
        assert_eq!(RecordFile::open(folder.path(), 5).expect("read").binding(), pledged);
        let other = RecordFile::open(folder.path(), 6).expect_err("another node's");
        assert_eq!(other.kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn a_garbled_record_is_an_error() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join(FILE), b"{\"node\":").expect("written");
        assert_eq!(RecordFile::open(folder.path(), 5).expect_err("garbled").kind(), io::ErrorKind::InvalidData);
    }
}
