//! Disaster recovery: backup, restore, and recovery from a single surviving node.
//!
//! | to | read |
//! |---|---|
//! | take a point-in-time backup of a running cluster | `backup` |
//! | create a new cluster from a backup, in an empty data directory | `found` |
//! | tell which cluster a backup is from | `origin` |
//! | turn one node into a single-node cluster after a majority is permanently lost | `alone` |
//!
//! A backup has the form of a Raft snapshot, with a checksum over all its bytes; later releases can read it. A restored
//! or recovered cluster gets a new id and rejects nodes of the old one, to avoid a split brain over the same rooms.

pub(super) mod alone;
pub(super) mod backup;
pub(super) mod found;
pub(super) mod origin;
#[cfg(feature = "cli")]
pub(super) mod reader;

use std::{io, path::PathBuf};

use serde::Serialize;

pub(in crate::raft) use self::backup::stream;
use super::storage::error::StorageError;
use crate::registry::Registry;

/// A summary of a backup or a data directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Contents {
    /// The id of the cluster that a backup is from. `None` for a data directory, and in backups of earlier releases.
    pub cluster_id: Option<String>,
    /// When the newest change was made, in milliseconds since 1970.
    pub as_of: u64,
    /// Number of servers that were online.
    pub servers: usize,
    /// Number of rooms, in any state.
    pub rooms: usize,
    /// Number of rooms with a snapshot. A room without a snapshot is recreated if it never ran, and is lost otherwise.
    pub saved_rooms: usize,
    /// Total size of the saved room states, in bytes.
    pub state_bytes: u64,
    /// Number of players in all rooms.
    pub players: u64,
}

impl Contents {
    fn of(registry: &Registry) -> Self {
        let mut contents = Self {
            as_of: registry.now_ms(),
            servers: registry.servers().filter(|server| server.status == crate::model::ServerStatus::Online).count(),
            rooms: registry.room_count(),
            players: registry.player_count(),
            ..Self::default()
        };
        for (_, saved) in registry.snapshots() {
            contents.saved_rooms += 1;
            contents.state_bytes += saved.size;
        }
        contents
    }
}

/// Why a restore or recovery failed. Nothing was changed, unless the variant says otherwise.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// The backup cannot be read, or is damaged.
    #[error("{path} cannot be used: {source}. If it is compressed, unpack it first. Otherwise use another backup")]
    Backup {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The data directory is not empty.
    #[error("{0} is not empty: a restored cluster begins in an empty data directory")]
    NotEmpty(PathBuf),
    /// The data directory cannot be read or written. A new directory may be partly written: delete it.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The node cannot be recovered as a single-node cluster.
    #[error("{0}")]
    Refused(String),
}
