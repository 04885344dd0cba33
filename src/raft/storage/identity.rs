//! A node's identity, kept in its data directory. A node with an empty data directory gets a new one.
//!
//! The node id is chosen at random at the first start. Each start increments the incarnation, durably and before
//! anything is proposed, so that commands of an earlier process are never mistaken for those of the current one.

use std::{fs, io, path::Path};

use serde::{Deserialize, Serialize};

use super::{error::StorageError, files::replace_durably};
use crate::{raft::types::NodeNumber, registry::ProposerId};

/// The file's name in the data directory.
pub(super) const FILE: &str = crate::util::raft_folder::IDENTITY_FILE;

/// A node's identity, as stored in its data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    /// The node's id in the cluster.
    pub node_id: NodeNumber,
    /// How many times the node has started, including this start.
    pub incarnation: u64,
    /// The node's cluster, once known.
    pub cluster_id: Option<String>,
    /// Whether the log was ever written to. If so, a missing log is an error.
    pub(in crate::raft) log_started: bool,
}

/// The content of `identity.json`. The checksum detects corruption that would otherwise change the node's identity.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct IdentityFile {
    #[serde(flatten)]
    identity: Identity,
    checksum: u32,
}

impl Identity {
    /// Returns the id under which this process proposes commands.
    pub fn proposer(&self) -> ProposerId {
        ProposerId { node: self.node_id, incarnation: self.incarnation }
    }

    /// Reads the identity in `data_dir`, if there is one. Blocks on I/O.
    pub(in crate::raft) fn load(data_dir: &Path) -> Result<Option<Self>, StorageError> {
        let path = data_dir.join(FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StorageError::io("read", &path, &error)),
        };
        Self::parse(&text).map(Some).map_err(|detail| StorageError::Damaged { path, detail })
    }

    /// Parses the file's content and verifies its checksum.
    pub(in crate::raft) fn parse(text: &[u8]) -> Result<Self, String> {
        let file: IdentityFile = serde_json::from_slice(text).map_err(|error| error.to_string())?;
        if file.checksum != file.identity.checksum() {
            return Err("its checksum does not match".to_owned());
        }
        Ok(file.identity)
    }

    /// Returns a new identity for an empty data directory.
    pub(in crate::raft) fn fresh() -> Self {
        // Limited to 53 bits, which every JSON parser represents exactly. Other backends use id 0.
        Self { node_id: rand::random_range(1..1 << 53), incarnation: 0, cluster_id: None, log_started: false }
    }

    /// Saves the identity durably. Blocks on I/O.
    pub(in crate::raft) fn save(&self, data_dir: &Path) -> Result<(), StorageError> {
        let path = data_dir.join(FILE);
        let saved = self.text().and_then(|text| replace_durably(&path, &text));
        saved.map_err(|error| StorageError::io("write", &path, &error))
    }

    /// Serializes the identity with its checksum.
    pub(in crate::raft) fn text(&self) -> io::Result<Vec<u8>> {
        let file = IdentityFile { identity: self.clone(), checksum: self.checksum() };
        serde_json::to_vec_pretty(&file).map_err(io::Error::other)
    }

    fn checksum(&self) -> u32 {
        let cluster = self.cluster_id.as_deref().unwrap_or_default();
        let started = self.log_started;
        crc32fast::hash(format!("{}/{}/{started}/{cluster}", self.node_id, self.incarnation).as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_persists_and_corruption_is_detected() {
        let folder = tempfile::tempdir().expect("a folder");
        assert_eq!(Identity::load(folder.path()).expect("readable"), None);
        let identity = Identity { cluster_id: Some("c1".to_owned()), incarnation: 7, ..Identity::fresh() };
        identity.save(folder.path()).expect("saved");
        assert_eq!(Identity::load(folder.path()).expect("readable"), Some(identity));

        let path = folder.path().join(FILE);
        let text = fs::read_to_string(&path).expect("text").replace("\"incarnation\": 7", "\"incarnation\": 8");
        fs::write(&path, text).expect("written");
        assert!(matches!(Identity::load(folder.path()), Err(StorageError::Damaged { .. })));
    }
}
