//! Restores the state machine at start: from sled if that is known to be complete, otherwise from the Raft snapshot.
//! openraft then replays the rest of the log. A start that is refused for damage deletes nothing.

use std::{path::Path, sync::Arc};

use super::{clean_mark, loader::Loader, store::Store, store_folder, view::StateView};
use crate::{
    raft::{
        storage::{
            error::StorageError,
            snapshots::{CHECKPOINT, Snapshots},
        },
        types::LogId,
    },
    util::open_files::shortage,
};

/// The state machine's files, after the Raft snapshot has been verified. The methods block on I/O.
#[derive(Debug)]
pub(in crate::raft) struct Verified {
    snapshots: Snapshots,
    /// Why the Raft snapshot cannot be used.
    damage: Option<StorageError>,
}

#[derive(Debug)]
pub(in crate::raft) struct Restored {
    pub(in crate::raft) snapshots: Snapshots,
    pub(in crate::raft) state: StateView,
    /// `None` if sled must be filled again.
    pub(in crate::raft) store: Option<Store>,
}

impl Verified {
    pub(in crate::raft) fn new(data_dir: &Path) -> Result<Self, StorageError> {
        let io = |error| StorageError::io("open", data_dir, &error);
        let snapshots = Snapshots::open(data_dir).map_err(io)?;
        let Some(path) = snapshots.newest().map_err(io)? else { return Ok(Self { snapshots, damage: None }) };
        let damage = match snapshots.adopt(&path) {
            Err(error) if shortage(&error.to_string()).is_some() => return Err(io(error)),
            adopted => adopted.err().map(|error| StorageError::Damaged { path, detail: error.to_string() }),
        };
        Ok(Self { snapshots, damage })
    }

    pub(in crate::raft) fn is_intact(&self) -> bool {
        self.damage.is_none()
    }

    /// Deletes what the intact snapshot and the log can rebuild, so that a node can start on a full disk.
    pub(in crate::raft) fn free_space(&self) -> Result<(), StorageError> {
        let data_dir = &self.snapshots.dir.path;
        store_folder::clear(data_dir).map_err(|error| StorageError::io("clear", data_dir, &error))?;
        // Without a snapshot, only the log can show that none has been lost.
        if self.snapshots.status().current.is_some() {
            self.snapshots.packs.remove_unused();
        }
        Ok(())
    }

    /// Loads a state that includes `purged`, the last entry that is no longer in the log.
    pub(in crate::raft) fn restore(self, purged: Option<LogId>) -> Result<Restored, StorageError> {
        let Self { snapshots, damage } = self;
        let data_dir = snapshots.dir.path.clone();
        let current = snapshots.status().current;
        let io = |error| StorageError::io("rebuild", &data_dir, &error);
        let covered = current.as_ref().and_then(|file| file.meta.last_log_id);
        let mark = clean_mark::read(&data_dir).map_err(io)?;
        let needs_sled = damage.is_some() || covered < purged;
        // Opening sled writes to it. Yet while it is the only copy of the records, a later start must try it again.
        if !needs_sled {
            clean_mark::remove(&data_dir).map_err(io)?;
        }
        let reason = match store_folder::load_clean(&data_dir, mark, Arc::clone(&snapshots.packs)) {
            Ok((state, store)) if state.applied.last_applied >= covered.max(purged) => {
                if needs_sled {
                    tracing::error!("this node's Raft snapshot is damaged or missing: another is made from sled");
                    snapshots.write(&state).and_then(|()| clean_mark::remove(&data_dir)).map_err(io)?;
                }
                snapshots.remove_replaced().map_err(io)?;
                return Ok(Restored { snapshots, state, store: Some(store) });
            }
            Ok(_) => "it is behind the Raft snapshot".to_owned(),
            Err(error) => error.to_string(),
        };
        damage.map_or(Ok(()), Err)?;
        if covered < purged {
            let detail = "no Raft snapshot holds the entries that were purged from the log".to_owned();
            return Err(StorageError::Damaged { path: data_dir.join(CHECKPOINT), detail });
        }
        if data_dir.join(store_folder::FOLDER).exists() {
            let snapshot = covered.map(|log_id| log_id.index);
            tracing::warn!(%reason, ?snapshot, "sled is rebuilt from the newest Raft snapshot and the log");
        }
        // Delete first: the rooms of a full snapshot need the space that they had in the packs, or in an older sled.
        store_folder::clear(&data_dir).and_then(|()| snapshots.remove_replaced()).map_err(io)?;
        let state = current.map(|file| Loader::load(Arc::clone(&snapshots.packs), &file.path));
        Ok(Restored { state: state.transpose().map_err(io)?.unwrap_or_default(), snapshots, store: None })
    }
}
