//! The file that says to which cluster a node is bound.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};

use crate::{
    quic::ClusterId,
    raft::types::{Member, NodeNumber},
    util::private_files::create_file,
};

/// The record's name in the data folder.
const FILE: &str = "binding.json";

/// The largest record that is read, in bytes.
const RECORD_BYTES_MAX: u64 = 64 * 1024;

/// The cluster to which a node is bound, and how far it is in founding or joining it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum Binding {
    /// No cluster.
    #[default]
    Fresh,
    /// A cluster that this node wants to found: it collects pledges.
    Collecting {
        /// The cluster's id.
        cluster_id: ClusterId,
    },
    /// A cluster that this node founds: it has all pledges.
    Founding {
        /// The cluster's id.
        cluster_id: ClusterId,
        /// Its first members.
        members: Vec<(NodeNumber, Member)>,
    },
    /// A cluster that another node wants to found: this node has pledged to join it.
    Pledged {
        /// The cluster's id.
        cluster_id: ClusterId,
        /// The node that collects the pledges.
        founder: NodeNumber,
        /// The address at which peers connect to that node.
        founder_address: String,
    },
    /// An existing cluster that this node has not joined yet.
    Joining {
        /// The cluster's id.
        cluster_id: ClusterId,
    },
    /// The cluster of which this node is a member.
    Member {
        /// The cluster's id.
        cluster_id: ClusterId,
    },
    /// The cluster that this node has left for good. It never joins one again.
    Left {
        /// The cluster's id.
        cluster_id: ClusterId,
    },
}

impl Binding {
    /// The cluster from which this node accepts log entries.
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

    /// The cluster, if it certainly exists. This node then names it to other nodes as its own.
    pub(in crate::raft) fn firm_cluster_id(&self) -> Option<ClusterId> {
        match self {
            Self::Joining { cluster_id } | Self::Member { cluster_id } => Some(*cluster_id),
            _ => None,
        }
    }
}

/// A node's number and binding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct NodeRecord {
    /// The node's number.
    pub(in crate::raft) node: NodeNumber,
    /// Its binding.
    pub(in crate::raft) binding: Binding,
}

/// The file of a [`NodeRecord`]. A change is on disk before readers see it.
#[derive(Debug)]
pub(in crate::raft) struct RecordFile {
    path: PathBuf,
    record: RwLock<NodeRecord>,
    /// Held while a change is written.
    writing: Mutex<()>,
}

impl RecordFile {
    /// Reads the record of `node` in its data folder. Without a file the binding is [`Binding::Fresh`]. Blocks.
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
            // The other node's pledge may still count: a node that forgets one could help to found a second cluster.
            return Err(invalid(format!(
                "it belongs to node {:016x}: empty the whole data folder, not a part of it",
                record.node
            )));
        }
        Ok(Self { path, record: RwLock::new(record), writing: Mutex::default() })
    }

    /// The current binding.
    pub(in crate::raft) fn binding(&self) -> Binding {
        self.record.read().binding.clone()
    }

    /// Replaces the binding with what `change` returns for the current one; `None` keeps it. Returns the
    /// resulting binding. Blocks.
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
        return Err(invalid("it is too long"));
    }
    serde_json::from_reader(io::BufReader::new(file)).map_err(invalid)
}

fn invalid(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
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
    fn a_binding_survives_a_restart_but_not_another_node() {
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
