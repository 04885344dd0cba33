//! Founds a new cluster from a backup: fills an empty data folder, with which one node starts and others then join.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, DirEntry},
    path::Path,
};

use openraft::{Membership, vote::leader_id_adv::LeaderId};

use super::{
    Contents, RecoveryError,
    backup::{items, read},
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
            snapshots::{SnapshotFolder, SnapshotItem},
        },
        types::{LogId, Member, NodeNumber, SnapshotMeta, StoredMembership},
    },
};

/// Fills an empty data folder with a backup. The node that starts with it is a cluster of its own; others join it as they
/// join any cluster. `now_ms` is the present time: seats, locks and parked rooms keep the time that they had left when the
/// backup was made. Blocks, and must be called within a tokio runtime.
///
/// # Errors
/// [`RecoveryError`]. Only after [`RecoveryError::Storage`] there may be something in the folder: delete it then.
pub fn restore_backup(backup: &Path, data_dir: &Path, now_ms: u64) -> Result<Contents, RecoveryError> {
    StorageError::check_platform(data_dir)?;
    let mut registry = read(backup)?;
    if fs::read_dir(data_dir)
        .is_ok_and(|mut files| files.any(|file| !file.is_ok_and(|file| is_of_the_file_system(&file))))
    {
        return Err(RecoveryError::NotEmpty(data_dir.to_owned()));
    }
    let contents = Contents::of(&registry);
    registry.resume(now_ms);

    let io = |action: &'static str, path: &Path| {
        let path = path.to_owned();
        move |error| StorageError::io(action, &path, &error)
    };
    let (log_folder, snapshot_folder) = (data_dir.join("log"), data_dir.join("snapshots"));
    create_folder_durably(&log_folder).map_err(io("create", &log_folder))?;
    let _lock = lock(data_dir)?;
    LogStore::open(&log_folder, false, FILE_BYTES)?.close().map_err(io("write", &log_folder))?;

    let identity = Identity::fresh();
    // It belongs to this node from now on: if the rest is not written, no other node starts here.
    let member = Binding::Member { cluster_id: ClusterId::random() };
    let record = RecordFile::open(data_dir, identity.node_id).map_err(io("open", data_dir))?;
    record.update(|_| Some(member)).map_err(io("write", data_dir))?;
    let snapshots = SnapshotFolder::open(snapshot_folder.clone()).map_err(io("create", &snapshot_folder))?;
    let written = snapshots.write(&only(identity.node_id), |writer| {
        for record in registry.records() {
            writer.push(&SnapshotItem::Record(record))?;
        }
        let copied = items(backup, &mut |item| match &item {
            SnapshotItem::RoomBytes { .. } => writer.push(&item),
            _ => Ok(()),
        });
        copied.map_err(std::io::Error::other)
    });
    written.map_err(io("write", &snapshot_folder))?;

    // The last file: without it this node does not start.
    identity.save(data_dir)?;
    Ok(contents)
}

/// A new volume is not empty: its file system keeps a folder there that only root can remove.
fn is_of_the_file_system(file: &DirEntry) -> bool {
    file.file_name() == "lost+found"
}

/// A membership of one node. Its address and its server's name are put right when it starts.
fn only(node: NodeNumber) -> SnapshotMeta {
    let log_id = LogId { leader_id: LeaderId { term: 0, node_id: node }, index: 1 };
    let nodes = BTreeMap::from([(node, Member::default())]);
    let membership = Membership::new(vec![BTreeSet::from([node])], nodes).unwrap_or_default();
    SnapshotMeta { last_log_id: Some(log_id), last_membership: StoredMembership::new(Some(log_id), membership) }
}
