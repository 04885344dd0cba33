//! Reads a backup from an open file or stream, for the CLI.

use std::{
    fs::File,
    io::{self, BufReader, Read, Seek},
};

use bytes::Bytes;
use tokio::sync::mpsc;

use super::{Contents, backup::registry_in};
use crate::{
    model::RoomId,
    raft::storage::snapshots::{SnapshotItem, read_items},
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

/// Streams the encoded room snapshots one at a time, to limit memory use. Blocks on I/O.
pub(crate) fn send_backup_snapshots(mut backup: &File, to: &mpsc::Sender<(RoomId, Bytes)>) -> io::Result<()> {
    backup.rewind()?;
    let mut send = |item: SnapshotItem| match item {
        SnapshotItem::RoomBytes { room_id, bytes, .. } => to.blocking_send((room_id, bytes)).map_err(io::Error::other),
        _ => Ok(()),
    };
    read_items(&mut BufReader::new(backup), &mut send).map(drop)
}
