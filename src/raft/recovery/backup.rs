//! Copies the state of a running node to a stream, and reads such copies.

use std::{
    fs::File,
    io::{self, BufReader, BufWriter, Read, Write},
    path::Path,
    time::Duration,
};

use bytes::Bytes;
use tokio::{runtime::Handle, sync::mpsc};

use super::{Contents, RecoveryError};
use crate::{
    raft::storage::{
        snapshots::{SnapshotWriter, TakeItem, read_items},
        state::{restore::Collected, shared_registry::SharedRegistry, view::StateView},
    },
    registry::Registry,
    util::{task::spawn, threads},
};

/// Chunk size of a backup stream, in bytes.
const PIECE_BYTES: usize = 256 * 1024;
/// Maximum number of chunks buffered for a slow reader.
const PIECES_MAX: usize = 4;
/// Timeout for the reader to accept a chunk. Without it, a stalled backup would block the deletion of old room
/// snapshots forever.
const READ_MAX: Duration = Duration::from_secs(30);

/// Streams a backup of the current state. If the stream yields an error, the backup is unusable.
///
/// `wall_ms_of` converts the backup's cluster time to wall-clock time, which a reader of the file could not do.
pub(in crate::raft) fn stream(
    shared: &SharedRegistry,
    wall_ms_of: impl FnOnce(u64) -> u64,
) -> mpsc::Receiver<io::Result<Bytes>> {
    let mut view = StateView::new(shared);
    let as_of = wall_ms_of(view.registry.now_ms());
    pieces_of(move |pieces| {
        view.registry.set_time(as_of);
        write(&view, BufWriter::with_capacity(PIECE_BYTES, pieces))
    })
}

/// Runs `write` on a blocking thread. Streams its output, followed by its error if it fails.
fn pieces_of(write: impl FnOnce(Pieces) -> io::Result<()> + Send + 'static) -> mpsc::Receiver<io::Result<Bytes>> {
    let (sender, received) = mpsc::channel(PIECES_MAX);
    let pieces = Pieces { sender: sender.clone(), runtime: Handle::current(), is_over: false };
    spawn(async move {
        if let Err(error) = threads::blocking(move || write(pieces)).await.map_err(io::Error::other).flatten() {
            // Wait to deliver the error, or a slow reader would treat the backup as complete.
            let _ = sender.send(Err(error)).await;
        }
    });
    received
}

fn write(view: &StateView, file: impl Write) -> io::Result<()> {
    let mut writer = SnapshotWriter::new(file, &view.meta())?;
    view.write(&mut writer)?;
    writer.end()?.flush()
}

/// A writer that sends each write to a channel.
struct Pieces {
    sender: mpsc::Sender<io::Result<Bytes>>,
    runtime: Handle,
    /// Whether the reader has disconnected or timed out.
    is_over: bool,
}

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = Ok(Bytes::copy_from_slice(bytes));
        self.is_over = self.is_over || self.runtime.block_on(self.sender.send_timeout(piece, READ_MAX)).is_err();
        if self.is_over { Err(io::ErrorKind::BrokenPipe.into()) } else { Ok(bytes.len()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Verifies a whole backup and returns a summary of its contents. Changes nothing. Blocks on I/O.
///
/// # Errors
/// [`RecoveryError::Backup`] if the file is damaged, incomplete or not a backup.
pub fn check_backup(path: &Path) -> Result<Contents, RecoveryError> {
    read(path).map(|registry| Contents::of(&registry))
}

/// Reads the registry from a backup. Verifies the whole file, including room snapshots.
pub(super) fn read(path: &Path) -> Result<Registry, RecoveryError> {
    File::open(path).and_then(registry_in).map_err(|source| RecoveryError::Backup { path: path.to_owned(), source })
}

/// Verifies a whole backup from any reader, and returns the registry that it contains.
pub(super) fn registry_in(backup: impl Read) -> io::Result<Registry> {
    let mut collected = Collected::default();
    read_items(&mut BufReader::new(backup), &mut |item| {
        collected.take(item);
        Ok(())
    })?;
    collected.into_registry()
}

/// Passes the items of a backup to `take`, except `Meta` and `End`.
pub(super) fn items(path: &Path, take: TakeItem<'_>) -> Result<(), RecoveryError> {
    let read = File::open(path).and_then(|file| read_items(&mut BufReader::new(file), take));
    read.map(drop).map_err(|source| RecoveryError::Backup { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_reader_receives_the_final_error() {
        let mut received = pieces_of(|mut pieces| {
            (0..PIECES_MAX).try_for_each(|_| pieces.write_all(b"piece"))?;
            Err(io::ErrorKind::InvalidData.into())
        });
        // Virtual time passes only once the writer's thread has ended.
        tokio::time::sleep(Duration::from_secs(1)).await;
        for _ in 0..PIECES_MAX {
            received.recv().await.unwrap().unwrap();
        }
        assert_eq!(received.recv().await.unwrap().unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
