//! Copies the state of a running node to a stream, and reads such copies.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read},
    path::Path,
    time::Duration,
};

use bytes::Bytes;
use tokio::sync::mpsc;

use super::{
    Contents, RecoveryError,
    origin::{Origin, with_cluster_id},
};
use crate::{
    model::RoomId,
    raft::{
        storage::{
            snapshots::{
                format::{SnapshotItem, read_items},
                outgoing::OutgoingSnapshot,
            },
            state::shared_registry::SharedRegistry,
        },
        types::SnapshotMeta,
    },
    registry::{Record, Registry},
    util::{task::spawn, threads},
};

/// Maximum number of chunks buffered for a slow reader.
const PIECES_MAX: usize = 4;
/// Timeout for the reader to accept a chunk. Without it, a stalled backup would block the deletion of old room
/// snapshots forever.
const READ_MAX: Duration = Duration::from_secs(30);

/// A test lifts the timeout, to reach the disk's limit first on any machine.
fn read_max() -> Duration {
    fail::fail_point!("backup::patient", |_| Duration::MAX);
    READ_MAX
}

/// Streams a backup of the current state. If the stream yields an error, the backup is unusable.
///
/// `wall_ms_of` converts the backup's cluster time to wall-clock time, which a reader of the file could not do.
pub(in crate::raft) fn stream(
    shared: &SharedRegistry,
    cluster_id: String,
    skips_damaged: bool,
    wall_ms_of: impl FnOnce(u64) -> u64,
) -> mpsc::Receiver<io::Result<Bytes>> {
    let shared = shared.clone();
    let mut view = shared.state();
    let as_of = wall_ms_of(view.registry.now_ms());
    pieces_of(|pieces| async move {
        view.applied.membership = with_cluster_id(&view.applied.membership, cluster_id)?;
        let shifted = threads::blocking(move || {
            view.registry.set_time(as_of);
            view
        });
        let mut snapshot = OutgoingSnapshot::prepare(&shared, shifted.await?, skips_damaged).await?;
        while let Some(piece) = snapshot.next_chunk().await? {
            snapshot
                .await_reader(pieces.send_timeout(Ok(piece.into()), read_max()))
                .await?
                .map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
        Ok(())
    })
}

/// Runs `write` in a task. Streams its output, followed by its error if it fails.
fn pieces_of<F>(write: impl FnOnce(mpsc::Sender<io::Result<Bytes>>) -> F) -> mpsc::Receiver<io::Result<Bytes>>
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let (sender, received) = mpsc::channel(PIECES_MAX);
    let writing = spawn(write(sender.clone()));
    spawn(async move {
        if let Err(error) = writing.await.map_err(io::Error::other).flatten() {
            tracing::warn!(%error, "a backup has failed");
            // Wait to deliver the error, or a slow reader would treat the backup as complete.
            let _ = sender.send(Err(error)).await;
        }
    });
    received
}

/// Verifies a whole backup and returns a summary of its contents. Changes nothing. Blocks on I/O.
///
/// # Errors
/// `RecoveryError::Backup` if the file is damaged, incomplete, partial or not a backup.
pub fn check_backup(path: &Path) -> Result<Contents, RecoveryError> {
    let backup = verify_file(path)?;
    match backup.warning() {
        None => Ok(backup.contents()),
        Some(warning) => Err(RecoveryError::Backup { path: path.to_owned(), source: io::Error::other(warning) }),
    }
}

/// What a backup holds, without the rooms' snapshots.
#[derive(Debug)]
pub(crate) struct VerifiedBackup {
    pub(crate) registry: Registry,
    /// The rooms that a partial backup has left out. They are not in `registry`.
    pub(crate) missing: Vec<RoomId>,
    pub(crate) origin: Origin,
}

impl VerifiedBackup {
    pub(crate) fn contents(&self) -> Contents {
        Contents { cluster_id: self.origin.cluster_id.clone(), ..Contents::of(&self.registry) }
    }

    /// Names the missing rooms, if there are any.
    pub(crate) fn warning(&self) -> Option<String> {
        let rooms: Vec<_> = self.missing.iter().map(RoomId::as_str).collect();
        (!rooms.is_empty())
            .then(|| format!("the backup is partial, and lacks these damaged rooms: {}", rooms.join(", ")))
    }
}

pub(super) fn verify_file(path: &Path) -> Result<VerifiedBackup, RecoveryError> {
    File::open(path).and_then(verify_backup).map_err(|source| RecoveryError::Backup { path: path.to_owned(), source })
}

/// Verifies every byte of a backup. Blocks on I/O.
pub(crate) fn verify_backup(mut backup: impl Read) -> io::Result<VerifiedBackup> {
    let mut collected = Collected::default();
    let meta = read_items(&mut backup, &mut |item| {
        collected.take(item);
        Ok(())
    })?;
    collected.verify(&meta)
}

/// Collects registry records and the checksums of room snapshots, to rebuild and verify a registry.
#[derive(Debug, Default)]
pub(super) struct Collected {
    records: Vec<Record>,
    room_bytes: BTreeMap<(RoomId, u64), u32>,
    missing: Vec<RoomId>,
}

impl Collected {
    /// Collects one item. For a room snapshot, keeps only the checksum.
    pub(super) fn take(&mut self, item: SnapshotItem) {
        match item {
            SnapshotItem::Record(record) => self.records.push(record),
            SnapshotItem::RoomBytes { room_id, index, bytes } => self.note_room_bytes(room_id, index, &bytes),
            SnapshotItem::MissingRoom(room_id) => self.missing.push(room_id),
            SnapshotItem::Meta(_)
            | SnapshotItem::End { .. }
            | SnapshotItem::RoomLocation { .. }
            | SnapshotItem::Database { .. } => {}
        }
    }

    fn note_room_bytes(&mut self, room_id: RoomId, index: u64, bytes: &[u8]) {
        self.room_bytes.insert((room_id, index), crc32fast::hash(bytes));
    }

    /// Builds the registry from the collected records. Fails if a room's snapshot is missing or damaged.
    pub(super) fn verify(self, meta: &SnapshotMeta) -> io::Result<VerifiedBackup> {
        let invalid = |problem: String| io::Error::new(io::ErrorKind::InvalidData, problem);
        let mut registry = Registry::restore(self.records).map_err(|error| invalid(error.to_string()))?;
        for room_id in &self.missing {
            registry.forget_room(room_id);
        }
        for (room_id, saved) in registry.snapshots() {
            if self.room_bytes.get(&(room_id.clone(), saved.index)) != Some(&saved.crc32) {
                return Err(invalid(format!("the snapshot of room {room_id} is missing or damaged")));
            }
        }
        Ok(VerifiedBackup { registry, missing: self.missing, origin: Origin::of(meta) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_reader_receives_the_final_error() {
        let mut received = pieces_of(|pieces| async move {
            (0..PIECES_MAX).for_each(|_| pieces.try_send(Ok(Bytes::new())).unwrap());
            Err(io::ErrorKind::InvalidData.into())
        });
        // Virtual time passes only once the writer has ended.
        tokio::time::sleep(Duration::from_secs(1)).await;
        for _ in 0..PIECES_MAX {
            received.recv().await.unwrap().unwrap();
        }
        assert_eq!(received.recv().await.unwrap().unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
