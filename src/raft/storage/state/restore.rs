//! Restores the state machine from the checkpoint, at every start. openraft then replays the rest of the log. A start
//! that is refused for damage deletes nothing.

use std::{io, path::Path};

use super::view::StateView;
use crate::raft::{
    storage::{
        database,
        error::StorageError,
        snapshots::{CHECKPOINT, Snapshots},
    },
    types::LogId,
};

/// The state machine's files, after the checkpoint has been verified. The methods block on I/O.
#[derive(Debug)]
pub(in crate::raft) struct Verified(Snapshots);

impl Verified {
    pub(in crate::raft) fn new(data_dir: &Path) -> Result<Self, StorageError> {
        let io = |error| StorageError::io("open", data_dir, &error);
        let snapshots = Snapshots::open(data_dir).map_err(io)?;
        snapshots.newest().map_err(io)?.map_or(Ok(()), |path| snapshots.adopt(&path))?;
        Ok(Self(snapshots))
    }

    /// Deletes what the checkpoint and the log can rebuild, so that a node can start on a full disk.
    pub(in crate::raft) fn free_space(&self) -> Result<(), StorageError> {
        // Without a checkpoint, only the log can show that none has been lost.
        let removed = self.0.status().current.map_or(Ok(()), |_| self.0.remove_replaced());
        removed.map_err(|error| StorageError::io("clear", &self.0.dir.path, &error))
    }

    /// Loads a state that includes `purged`, the last entry that is no longer in the log.
    pub(in crate::raft) fn restore(self, purged: Option<LogId>) -> Result<(Snapshots, StateView), StorageError> {
        let Self(snapshots) = self;
        let data_dir = &snapshots.dir.path;
        if snapshots.status().current.and_then(|file| file.meta.last_log_id) < purged {
            let detail = "no checkpoint holds the entries that were purged from the log".to_owned();
            return Err(StorageError::Damaged { path: data_dir.join(CHECKPOINT), detail });
        }
        // Delete first: the load needs the space.
        match snapshots.remove_replaced().and_then(|()| snapshots.load()) {
            Ok(state) => Ok((snapshots, state)),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(StorageError::unreadable(&data_dir.join(CHECKPOINT), &error))
            }
            Err(error) => Err(StorageError::io("load", data_dir, &error)),
        }
    }
}

/// Whether a start was refused only for the state, which other members have too.
pub(in crate::raft) fn is_state_damaged(error: &StorageError, data_dir: &Path) -> bool {
    let StorageError::Damaged { path, .. } = error else { return false };
    [CHECKPOINT, database::FOLDER].iter().any(|name| path.starts_with(data_dir.join(name)))
}
