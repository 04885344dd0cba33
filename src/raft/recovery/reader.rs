//! Reads the rooms of a backup, for a move to another backend.

use std::{
    fs::File,
    io::{self, BufReader, Seek},
};

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::{
    model::RoomId,
    raft::storage::{
        snapshots::{SnapshotItem, read_items},
        state::restore::Collected,
    },
    registry::Registry,
};

/// The registry in a backup, after every byte was checked. Blocks.
pub(crate) fn backup_registry(backup: &File) -> io::Result<Registry> {
    let mut collected = Collected::default();
    read_from_start(backup, |item| {
        collected.take(item);
        Ok(())
    })?;
    collected.into_registry()
}

/// Sends each room's encoded snapshot, so that they need not fit into memory together. Blocks.
pub(crate) fn send_backup_snapshots(backup: &File, to: &mpsc::Sender<(RoomId, Bytes)>) -> io::Result<()> {
    read_from_start(backup, |item| match item {
        SnapshotItem::RoomBytes { room_id, bytes, .. } => to.blocking_send((room_id, bytes)).map_err(io::Error::other),
        _ => Ok(()),
    })
}

fn read_from_start(mut backup: &File, take: impl FnMut(SnapshotItem) -> io::Result<()>) -> io::Result<()> {
    backup.rewind()?;
    read_items(BufReader::new(backup), take).map(drop)
}
