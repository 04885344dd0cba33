//! Marker of a clean shutdown; without it the store is rebuilt.
//!
//! The marker is a file next to the store. It is written after the store's files are synced, and removed before the
//! store is opened again. It holds the last applied log id and a checksum of the registry, to detect lost records. A
//! store that does not match its marker is rebuilt too.

use std::{fs, io, path::Path};

use serde::{Deserialize, Serialize};

use crate::{
    codec,
    raft::{
        storage::files::{remove_durably, replace_durably},
        types::LogId,
    },
    registry::Registry,
};

/// The file's name in the data directory.
const FILE: &str = "sled.clean";

/// The content of the marker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct CleanMark {
    /// The last entry whose changes are in the store.
    pub(in crate::raft) last_applied: Option<LogId>,
    /// A checksum of all records of the registry, in order.
    records_crc32: u32,
}

impl CleanMark {
    /// Computes the clean-shutdown marker for `registry`.
    pub(in crate::raft) fn of(last_applied: Option<LogId>, registry: &Registry) -> Self {
        let mut hasher = crc32fast::Hasher::new();
        for record in registry.records() {
            for part in [&record.key, &record.value] {
                hasher.update(&part.len().to_be_bytes());
                hasher.update(part);
            }
        }
        Self { last_applied, records_crc32: hasher.finalize() }
    }
}

/// Whether `data_dir` contains a clean-shutdown marker. Blocks on I/O.
pub(in crate::raft) fn is_present(data_dir: &Path) -> bool {
    data_dir.join(FILE).exists()
}

/// Removes the marker and returns its content; `None` if it is missing or damaged. Blocks on I/O.
pub(in crate::raft) fn take(data_dir: &Path) -> io::Result<Option<CleanMark>> {
    let path = data_dir.join(FILE);
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    remove_durably(&path)?;
    Ok(parse(&bytes))
}

/// Saves the marker durably. Blocks on I/O.
pub(in crate::raft) fn save(data_dir: &Path, mark: &CleanMark) -> io::Result<()> {
    replace_durably(&data_dir.join(FILE), &encode(mark)?)
}

/// Encodes the marker, prefixed with a checksum.
pub(in crate::raft) fn encode(mark: &CleanMark) -> io::Result<Vec<u8>> {
    let content = codec::encode(mark).map_err(io::Error::other)?;
    Ok([&crc32fast::hash(&content).to_be_bytes(), content.as_slice()].concat())
}

/// Decodes a marker. Returns `None` if it is damaged.
pub(in crate::raft) fn parse(bytes: &[u8]) -> Option<CleanMark> {
    let (checksum, content) = bytes.split_first_chunk::<4>()?;
    if u32::from_be_bytes(*checksum) != crc32fast::hash(content) {
        return None;
    }
    codec::decode(content).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::{Command, Operation, RecordKind};

    #[test]
    fn shutdown_marker_is_removed_when_read_and_ignored_if_corrupt() {
        let folder = tempfile::tempdir().expect("a folder");
        let leader_id = openraft::vote::leader_id_adv::LeaderId { term: 1, node_id: 2 };
        let mark = CleanMark::of(Some(LogId { leader_id, index: 5 }), &Registry::default());
        save(folder.path(), &mark).expect("saved");
        assert_eq!(take(folder.path()).expect("taken"), Some(mark));
        assert_eq!(take(folder.path()).expect("taken"), None);
        fs::write(folder.path().join(FILE), b"garbage").expect("written");
        assert_eq!(take(folder.path()).expect("taken"), None);
    }

    #[test]
    fn shutdown_marker_differs_if_a_registry_record_is_missing() {
        let mut registry = Registry::default();
        let operation = Operation::AcquireLock { key: "key".to_owned(), ttl_ms: 1000 };
        registry.apply(&Command { time_ms: 5, id: None, operation });
        let without = registry.records().filter(|record| record.kind != RecordKind::Lock);
        let without = Registry::restore(without).expect("the rest fits together");
        assert_ne!(CleanMark::of(None, &registry), CleanMark::of(None, &without));
        let whole = Registry::restore(registry.records()).expect("it fits together");
        assert_eq!(CleanMark::of(None, &registry), CleanMark::of(None, &whole));
    }
}
