//! Reads a backup from an open file or stream, for the CLI.

use std::{
    fs::File,
    io::{self, Read, Seek},
};

use bytes::Bytes;
use tokio::sync::mpsc;

use super::{
    Contents,
    backup::{Collected, registry_in},
};
use crate::{
    model::{RoomId, RoomRegistration},
    raft::storage::snapshots::format::{SnapshotItem, read_items},
    registry::Registry,
};

/// Verifies a whole backup and returns a summary of its contents. Blocks on I/O.
pub(crate) fn check_backup_stream(backup: impl Read) -> io::Result<Contents> {
    registry_in(backup).map(|registry| Contents::of(&registry))
}

/// Verifies a whole backup and returns its registry. Blocks on I/O.
pub(crate) fn backup_registry(mut backup: &File) -> io::Result<Registry> {
    backup.rewind()?;
    registry_in(backup)
}

/// Verifies a whole backup, and returns the first of these rooms that it has, with its encoded snapshot. Blocks on I/O.
pub(crate) fn backup_room(mut backup: impl Read, room_ids: &[RoomId]) -> io::Result<Option<(RoomRegistration, Bytes)>> {
    let (mut collected, mut snapshots) = (Collected::default(), Vec::new());
    read_items(&mut backup, &mut |item| {
        if let SnapshotItem::RoomBytes { room_id, bytes, .. } = &item
            && room_ids.contains(room_id)
        {
            snapshots.push((room_id.clone(), bytes.clone()));
        }
        collected.take(item);
        Ok(())
    })?;
    let registry = collected.into_registry()?;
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
