//! Reads a backup from an open file or stream, for the CLI.

use std::{
    fs::File,
    io::{self, Read, Seek},
};

use bytes::Bytes;
use tokio::sync::mpsc;

use super::backup::{Collected, VerifiedBackup, verify_backup};
use crate::{
    model::{RoomId, RoomRegistration},
    raft::storage::snapshots::format::{SnapshotItem, read_items},
};

/// Verifies an open backup from its start. Blocks on I/O.
pub(crate) fn verify_open_backup(mut backup: &File) -> io::Result<VerifiedBackup> {
    backup.rewind()?;
    verify_backup(backup)
}

/// Verifies a whole backup, and returns the first of these rooms that it has, with its encoded snapshot. Blocks on I/O.
pub(crate) fn backup_room(mut backup: impl Read, room_ids: &[RoomId]) -> io::Result<Option<(RoomRegistration, Bytes)>> {
    let mut collected = Collected::default();
    let mut snapshots = Vec::new();
    let meta = read_items(&mut backup, &mut |item| {
        if let SnapshotItem::RoomBytes { room_id, bytes, .. } = &item
            && room_ids.contains(room_id)
        {
            snapshots.push((room_id.clone(), bytes.clone()));
        }
        collected.take(item);
        Ok(())
    })?;
    let registry = collected.verify(&meta)?.registry;
    let Some(record) = room_ids.iter().find_map(|room_id| registry.room(room_id)) else { return Ok(None) };
    Ok(snapshots.into_iter().find(|(room_id, _)| *room_id == record.room_id).map(|(_, bytes)| (record.clone(), bytes)))
}

/// Streams the encoded room snapshots one at a time, to limit memory use. Blocks on I/O.
pub(crate) fn send_backup_snapshots(mut backup: &File, to: &mpsc::Sender<(RoomId, Bytes)>) -> io::Result<()> {
    backup.rewind()?;
    let mut send = |item: SnapshotItem| match item {
        SnapshotItem::RoomBytes { room_id, bytes, .. } => to.blocking_send((room_id, bytes)).map_err(io::Error::other),
        _ => Ok(()),
    };
    read_items(&mut backup, &mut send).map(drop)
}
