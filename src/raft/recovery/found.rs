//! Restores a backup into an empty data directory, from which the first node of a new cluster starts.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, DirEntry},
    path::Path,
    sync::Arc,
};

use openraft::{Membership, vote::leader_id_adv::LeaderId};

use super::{
    Contents, RecoveryError,
    backup::{VerifiedBackup, verify_file},
};
use crate::{
    quic::ClusterId,
    raft::{
        storage::{
            binding::{Binding, RecordFile},
            error::StorageError,
            files::create_folder_durably,
            identity::Identity,
            lock,
            log::{FILE_BYTES, LogStore},
            snapshots::Snapshots,
            state::loader::Loader,
        },
        types::{LogId, Member, NodeNumber, SnapshotMeta, StoredMembership},
    },
};

/// Restores a backup into an empty data directory. A node started from it forms a new cluster, which others join as
/// usual. `now_ms` is the current time: seats, locks and parked rooms keep the time that they had left at backup.
/// The log names the rooms that a partial backup lacks. Blocks, and must be called within a tokio runtime.
///
/// # Errors
/// Only `RecoveryError::Storage` can leave files behind; delete the directory in that case.
pub fn restore_backup(backup: &Path, data_dir: &Path, now_ms: u64) -> Result<Contents, RecoveryError> {
    let restored = restore(backup, data_dir, now_ms)?;
    if let Some(warning) = restored.warning() {
        tracing::warn!("{warning}");
    }
    Ok(restored.contents())
}

pub(crate) fn restore(backup: &Path, data_dir: &Path, now_ms: u64) -> Result<VerifiedBackup, RecoveryError> {
    StorageError::check_platform(data_dir)?;
    let (missing, origin) = verify_file(backup).map(|verified| (verified.missing, verified.origin))?;
    if fs::read_dir(data_dir)
        .is_ok_and(|mut files| files.any(|file| !file.is_ok_and(|file| is_of_the_file_system(&file))))
    {
        return Err(RecoveryError::NotEmpty(data_dir.to_owned()));
    }

    let io = |action: &'static str, path: &Path| {
        let path = path.to_owned();
        move |error| StorageError::io(action, &path, &error)
    };
    let log_folder = data_dir.join("log");
    create_folder_durably(&log_folder).map_err(io("create", &log_folder))?;
    let _lock = lock(data_dir)?;
    LogStore::open(&log_folder, false, FILE_BYTES)?.close().map_err(io("write", &log_folder))?;

    let identity = Identity::fresh();
    // Bind the directory to this node first, so that no other node can start from a partial restore.
    let member = Binding::Member { cluster_id: ClusterId::random() };
    let record = RecordFile::open(data_dir, identity.node_id).map_err(io("open", data_dir))?;
    record.update(|_| Some(member)).map_err(io("write", data_dir))?;
    let snapshots = Snapshots::open(data_dir).map_err(io("create", data_dir))?;
    let mut state = Loader::load(Arc::clone(&snapshots.packs), backup).map_err(io("write", data_dir))?;
    let registry = state.registry.clone();
    state.registry.resume(now_ms);
    state.registry.park_rooms_with_players();
    state.applied = only(identity.node_id).into();
    snapshots.write(&state).map_err(io("write", data_dir))?;

    // Write the identity last: the node cannot start without it.
    identity.save(data_dir)?;
    Ok(VerifiedBackup { registry, missing, origin })
}

/// Whether `file` is `lost+found`, which exists on a new volume and which only root can remove.
fn is_of_the_file_system(file: &DirEntry) -> bool {
    file.file_name() == "lost+found"
}

/// Returns snapshot metadata with `node` as the only member. The node fills in its address and server id at startup.
fn only(node: NodeNumber) -> SnapshotMeta {
    let log_id = LogId { leader_id: LeaderId { term: 0, node_id: node }, index: 1 };
    let nodes = BTreeMap::from([(node, Member::default())]);
    let membership = Membership::new(vec![BTreeSet::from([node])], nodes).unwrap_or_default();
    SnapshotMeta { last_log_id: Some(log_id), last_membership: StoredMembership::new(Some(log_id), membership) }
}
