//! Gets a cluster back: backups, new clusters from a backup, and one node that goes on without the others.
//!
//! | to | read |
//! |---|---|
//! | copy all that a running cluster knows, as of one moment | `backup` |
//! | found a new cluster from a backup, in an empty data folder | `found` |
//! | make one node the whole of its cluster, after a majority was lost for good | `alone` |
//!
//! A backup has the form of a Raft snapshot, with a checksum over all its bytes; what one release writes, later ones read. A
//! cluster that comes back this way has a new number, so that nodes of the former one are refused: two clusters that both
//! believe in the same rooms would be worse than none.

pub(super) mod alone;
mod backup;
mod found;
#[cfg(feature = "cli")]
pub(super) mod reader;

use std::{io, path::PathBuf};

use serde::Serialize;

pub(in crate::raft) use self::backup::stream;
pub use self::{
    alone::{RecoveryPlan, recover, recovery_plan},
    backup::check_backup,
    found::restore_backup,
};
use super::storage::error::StorageError;
use crate::registry::Registry;

/// What a backup or a data folder holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Contents {
    /// When the newest change was made, in milliseconds since 1970.
    pub as_of: u64,
    /// Servers that were online.
    pub servers: usize,
    /// Rooms, in any state.
    pub rooms: usize,
    /// Rooms with a saved state. The others are created anew, or are lost if they have run already.
    pub saved_rooms: usize,
    /// The size of these states, in bytes.
    pub state_bytes: u64,
    /// Players in the rooms.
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

/// Why a cluster could not be brought back. Nothing was changed, unless the variant says otherwise.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// The backup cannot be read, or is damaged.
    #[error("{path} cannot be used: {source}. Take another backup")]
    Backup {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The data folder has something in it.
    #[error("{0} is not empty: a restored cluster begins in an empty data folder")]
    NotEmpty(PathBuf),
    /// The data folder cannot be read or written. A new folder may be left half filled: delete it.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The node cannot go on alone.
    #[error("{0}")]
    Refused(String),
}
