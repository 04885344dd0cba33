//! Marker of a clean shutdown; without it the store is rebuilt.
//!
//! The marker is a file next to the store. It is written after the store's files are synced, and removed before the
//! store is written again. It holds the last applied log id and a checksum of the registry, to detect lost records. A
//! store that does not match its marker is rebuilt too.

use std::{fs, io, path::Path};

use serde::{Deserialize, Serialize};

use super::view::StateView;
use crate::{
    codec,
    raft::{
        storage::files::{remove_durably, replace_durably},
        types::LogId,
    },
};

/// The file's name in the data directory.
const FILE: &str = "sled.clean";

/// The content of the marker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct CleanMark {
    /// The last entry whose changes are in the store.
    pub(in crate::raft) last_applied: Option<LogId>,
    /// A checksum of all records and of the locations of room snapshots, in order.
    records_crc32: u32,
}

impl CleanMark {
    /// Computes the clean-shutdown marker for `state`.
    pub(in crate::raft) fn of(state: &StateView) -> Self {
        let mut hasher = crc32fast::Hasher::new();
        for record in state.registry.records() {
            for part in [&record.key, &record.value] {
                hasher.update(&part.len().to_be_bytes());
                hasher.update(part);
            }
        }
        for location in state.rooms.iter().filter_map(|room| room.location()) {
            hasher.update(&location.pack.to_be_bytes());
            hasher.update(&location.offset.to_be_bytes());
        }
        Self { last_applied: state.applied.last_applied, records_crc32: hasher.finalize() }
    }
}

/// Reads the marker; `None` if it is missing or damaged. Blocks on I/O.
pub(super) fn read(data_dir: &Path) -> io::Result<Option<CleanMark>> {
    match fs::read(data_dir.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => Ok(parse(&read?)),
    }
}

/// Removes the marker durably. Blocks on I/O.
pub(super) fn remove(data_dir: &Path) -> io::Result<()> {
    remove_durably(&data_dir.join(FILE))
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
    use crate::registry::{Command, Operation, RecordKind, Registry};

    #[test]
    fn shutdown_marker_is_read_unless_removed_or_corrupt() {
        let folder = tempfile::tempdir().expect("a folder");
        let leader_id = openraft::vote::leader_id_adv::LeaderId { term: 1, node_id: 2 };
        let mark = CleanMark { last_applied: Some(LogId { leader_id, index: 5 }), records_crc32: 7 };
        save(folder.path(), &mark).expect("saved");
        assert_eq!(read(folder.path()).expect("read"), Some(mark));
        remove(folder.path()).expect("removed");
        assert_eq!(read(folder.path()).expect("read"), None);
        fs::write(folder.path().join(FILE), b"garbage").expect("written");
        assert_eq!(read(folder.path()).expect("read"), None);
    }

    #[test]
    fn shutdown_marker_differs_if_a_registry_record_is_missing() {
        let mut registry = Registry::default();
        let operation = Operation::AcquireLock { key: "key".to_owned(), ttl_ms: 1000 };
        registry.apply(&Command { time_ms: 5, id: None, operation });
        let without = registry.records().filter(|record| record.kind != RecordKind::Lock);
        let without = Registry::restore(without).expect("the rest fits together");
        let mark =
            |registry: &Registry| CleanMark::of(&StateView { registry: registry.clone(), ..StateView::default() });
        assert_ne!(mark(&registry), mark(&without));
        let whole = Registry::restore(registry.records()).expect("it fits together");
        assert_eq!(mark(&registry), mark(&whole));
    }
}
