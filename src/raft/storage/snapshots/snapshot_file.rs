//! The file of a Raft snapshot, and how it is sent from one node to another.
//!
//! The sender reads the file in chunks, and the receiver writes them to a file of its own. Only the
//! length is checked here; the content is checked when the snapshot is installed. The methods block
//! on the disk: call them where blocking is allowed.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use crate::{platform::files::read_at, util::private_files::create_file};

/// The largest number of bytes that are read or sent at once.
pub(in crate::raft) const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;

/// A complete snapshot file. Cheap to clone.
///
/// The file stays open, so it remains readable after a newer snapshot has replaced it on disk.
#[derive(Debug, Clone)]
pub struct SnapshotFile {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    path: PathBuf,
    file: File,
    length: u64,
    /// True for a received snapshot. Dropping the last clone deletes the file, unless installing has renamed it.
    temporary: bool,
    damaged: AtomicBool,
}

impl Drop for Shared {
    fn drop(&mut self) {
        if self.temporary {
            // Ignore errors: either the file has been renamed, or the next start removes it.
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

impl SnapshotFile {
    /// Opens a file for reading.
    ///
    /// # Errors
    /// File system errors.
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::open_as(path, false)
    }

    fn open_as(path: &Path, temporary: bool) -> io::Result<Self> {
        let file = File::open(path)?;
        let (path, length) = (path.to_owned(), file.metadata()?.len());
        Ok(Self { shared: Arc::new(Shared { path, file, length, temporary, damaged: AtomicBool::new(false) }) })
    }

    /// Returns the file's path. The file may have been deleted, because only the newest snapshot is kept.
    pub fn path(&self) -> &Path {
        &self.shared.path
    }

    /// Returns the file size in bytes.
    pub fn length(&self) -> u64 {
        self.shared.length
    }

    /// Marks the file as damaged, which triggers a new snapshot.
    pub(in crate::raft) fn note_damage(&self) {
        self.shared.damaged.store(true, Ordering::Relaxed);
    }

    pub(in crate::raft) fn is_damaged(&self) -> bool {
        self.shared.damaged.load(Ordering::Relaxed)
    }

    /// Returns the bytes from `offset` on, at most [`SNAPSHOT_CHUNK_BYTES`]; empty at the end. Blocks on I/O.
    ///
    /// # Errors
    /// File system errors.
    pub fn read_chunk(&self, offset: u64) -> io::Result<Vec<u8>> {
        let wanted = self.length().saturating_sub(offset).min(SNAPSHOT_CHUNK_BYTES as u64);
        let mut chunk = vec![0; usize::try_from(wanted).unwrap_or(0)];
        SnapshotReader { file: self.clone(), position: offset }.read_exact(&mut chunk)?;
        Ok(chunk)
    }

    /// Returns a reader of the whole file, with its own position.
    pub fn reader(&self) -> SnapshotReader {
        SnapshotReader { file: self.clone(), position: 0 }
    }
}

/// Reads a [`SnapshotFile`] from start to end.
#[derive(Debug)]
pub struct SnapshotReader {
    file: SnapshotFile,
    position: u64,
}

impl Read for SnapshotReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = read_at(&self.file.shared.file, buffer, self.position)?;
        self.position += read as u64;
        Ok(read)
    }
}

/// A snapshot that is being received into its own file. Dropping it before [`finish`](Self::finish) removes the file.
#[derive(Debug)]
pub struct IncomingSnapshot {
    path: PathBuf,
    file: File,
    expected: u64,
    received: u64,
    finished: bool,
}

impl IncomingSnapshot {
    /// Creates an empty file at `path` for a snapshot of `expected` bytes.
    ///
    /// # Errors
    /// File system errors.
    pub fn create(path: PathBuf, expected: u64) -> io::Result<Self> {
        let file = create_file(&path)?;
        Ok(Self { path, file, expected, received: 0, finished: false })
    }

    /// Returns how many bytes have arrived.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// Appends the next bytes. Blocks on I/O.
    ///
    /// # Errors
    /// `InvalidData` if there are more bytes than announced; otherwise file system errors.
    pub fn write_chunk(&mut self, chunk: &[u8]) -> io::Result<()> {
        let received = self.received + chunk.len() as u64;
        if received > self.expected {
            return Err(self.mismatch(received));
        }
        self.file.write_all(chunk)?;
        self.received = received;
        Ok(())
    }

    /// Returns the complete snapshot file. The file is temporary until the snapshot is installed: dropping the last
    /// clone deletes it. Blocks on I/O.
    ///
    /// # Errors
    /// `InvalidData` if bytes are missing; otherwise file system errors.
    pub fn finish(mut self) -> io::Result<SnapshotFile> {
        if self.received != self.expected {
            return Err(self.mismatch(self.received));
        }
        self.file.flush()?;
        self.file.seek(SeekFrom::Start(0))?;
        let file = SnapshotFile::open_as(&self.path, true)?;
        self.finished = true;
        Ok(file)
    }

    fn mismatch(&self, received: u64) -> io::Error {
        let expected = self.expected;
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("a snapshot of {expected} bytes was announced, but {received} arrived: it is sent again"),
        )
    }
}

impl Drop for IncomingSnapshot {
    fn drop(&mut self) {
        if !self.finished {
            // If this fails, the next start removes the file.
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_file_is_transferred_in_chunks() {
        let folder = tempfile::tempdir().expect("a folder");
        let bytes: Vec<u8> = (0..SNAPSHOT_CHUNK_BYTES + 10).map(|n| u8::try_from(n % 251).expect("small")).collect();
        let path = folder.path().join("sent");
        std::fs::write(&path, &bytes).expect("written");
        let sent = SnapshotFile::open(&path).expect("opened");
        std::fs::remove_file(&path).expect("the open file outlives its name");

        let mut incoming = IncomingSnapshot::create(folder.path().join("got"), sent.length()).expect("made");
        loop {
            let chunk = sent.read_chunk(incoming.received()).expect("read");
            if chunk.is_empty() {
                break;
            }
            incoming.write_chunk(&chunk).expect("taken");
        }
        let got = incoming.finish().expect("whole");
        let path = got.path().to_owned();
        assert_eq!(std::fs::read(&path).expect("read"), bytes);
        drop(got);
        assert!(!path.exists(), "nobody has installed it");
    }

    #[test]
    fn snapshot_of_the_wrong_length_is_rejected_and_leaves_no_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("got");
        let mut incoming = IncomingSnapshot::create(path.clone(), 3).expect("made");
        assert!(incoming.write_chunk(b"four").is_err());
        incoming.write_chunk(b"tw").expect("fits");
        assert!(incoming.finish().is_err());
        assert!(!path.exists());
    }
}
