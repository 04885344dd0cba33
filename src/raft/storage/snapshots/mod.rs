//! Raft snapshots as plain files under `DATA/snapshots`.
//!
//! ```text
//! RRSNAP01 · frame · frame · … · crc32 of everything before it
//! frame = length in 4 bytes, then one encoded item: meta first, records, room snapshots, end last
//! ```
//! A file is written under a temporary name, synced and renamed; then its directory is synced. So a file whose name
//! ends in `.snapshot` is complete, unless the disk has damaged it; the checksum shows that. Items are streamed: the
//! whole snapshot is never in memory.

pub(in crate::raft) mod snapshot_file;

use std::{
    fs::{self, File},
    io::{self, BufReader, BufWriter, Read, Write},
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use self::snapshot_file::{IncomingSnapshot, SnapshotFile};
use super::files::{create_folder_durably, rename_durably, sync_folder};
use crate::{
    codec,
    model::RoomId,
    raft::types::{LogId, SnapshotMeta, TypeConfig},
    registry::Record,
    util::{open_files::shortage, private_files::create_file},
};

const MAGIC: &[u8; 8] = b"RRSNAP01";
const FRAME_BYTES_MAX: u32 = 64 * 1024 * 1024;
const SUFFIX: &str = "snapshot";

/// A snapshot for openraft: its metadata and its file.
pub type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotFile>;

/// One part of a snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::raft) enum SnapshotItem {
    /// The snapshot's metadata; always the first item.
    Meta(SnapshotMeta),
    /// A record of the registry.
    Record(Record),
    /// The snapshot of a room.
    RoomBytes {
        room_id: RoomId,
        /// The index of the command that saved the room's snapshot.
        index: u64,
        bytes: Bytes,
    },
    /// Marks the end of the snapshot. `items` is the number of preceding items.
    End { items: u64 },
}

/// The directory of snapshots. Cheap to clone.
#[derive(Debug, Clone)]
pub struct SnapshotFolder {
    path: PathBuf,
    /// The first disk error from writing a snapshot, if any.
    failure: Arc<OnceLock<String>>,
    /// Serializes the final rename: a received snapshot and a locally built one may complete at the same time.
    placing: Arc<Mutex<()>>,
}

impl SnapshotFolder {
    /// Creates the directory if it is missing, and removes unfinished files that a crash left. Blocks on I/O.
    pub(in crate::raft) fn open(path: PathBuf) -> io::Result<Self> {
        create_folder_durably(&path)?;
        for entry in fs::read_dir(&path)? {
            let file = entry?.path();
            if file.extension().is_none_or(|extension| extension != SUFFIX) {
                fs::remove_file(file)?;
            }
        }
        // An earlier process may have died between renaming a snapshot and syncing the directory.
        sync_folder(&path)?;
        Ok(Self { path, failure: Arc::default(), placing: Arc::default() })
    }

    /// Creates a file for a snapshot of `length` bytes that a peer sends. Blocks on the disk.
    ///
    /// # Errors
    /// File system errors.
    pub fn receive(&self, length: u64) -> io::Result<IncomingSnapshot> {
        IncomingSnapshot::create(self.temporary(), length)
    }

    /// Returns the newest intact snapshot. Damaged ones are reported in a warning and skipped. Blocks on I/O.
    pub(in crate::raft) fn newest(&self) -> io::Result<Option<(SnapshotMeta, SnapshotFile)>> {
        let mut files = self.files()?;
        while let Some(path) = files.pop() {
            let checked = SnapshotFile::open(&path).and_then(|file| {
                let meta = read_snapshot(&file, &mut |_| Ok(()))?;
                Ok((meta, file))
            });
            match checked {
                Ok(newest) => return Ok(Some(newest)),
                Err(error) if shortage(&error.to_string()).is_some() => return Err(error),
                Err(error) => tracing::warn!(file = %path.display(), %error, "a Raft snapshot is damaged and not used"),
            }
        }
        Ok(None)
    }

    /// Writes a Raft snapshot. `fill` writes the items between `Meta` and `End`. Blocks on I/O.
    pub(in crate::raft) fn write(
        &self,
        meta: &SnapshotMeta,
        fill: impl FnOnce(&mut SnapshotWriter) -> io::Result<()>,
    ) -> io::Result<SnapshotFile> {
        let temporary = self.temporary();
        let written = create_file(&temporary).and_then(|file| {
            let mut writer = SnapshotWriter::new(BufWriter::with_capacity(1024 * 1024, file), meta)?;
            fill(&mut writer)?;
            writer.end()?.into_inner().map_err(io::IntoInnerError::into_error)?.sync_all()
        });
        match written {
            Ok(()) => self.keep(&temporary, meta.last_log_id),
            Err(error) => {
                // If this fails, the next start removes the file.
                let _ = fs::remove_file(&temporary);
                Err(self.note_failure(error))
            }
        }
    }

    /// Returns the first disk error from writing a snapshot, if any. openraft stops the node after such an error.
    pub(in crate::raft) fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    /// Records a disk error as the reason why the node stops. Ignores `InvalidData`, which is not a disk failure.
    pub(in crate::raft) fn note_failure(&self, error: io::Error) -> io::Error {
        if error.kind() != io::ErrorKind::InvalidData {
            self.failure.get_or_init(|| error.to_string());
        }
        error
    }

    /// Gives a synced file its final name and removes older snapshots. Blocks on I/O.
    pub(in crate::raft) fn keep(&self, temporary: &Path, last: Option<LogId>) -> io::Result<SnapshotFile> {
        self.rename(temporary, last).map_err(|error| self.note_failure(error))
    }

    fn rename(&self, temporary: &Path, last: Option<LogId>) -> io::Result<SnapshotFile> {
        let _placing = self.placing.lock();
        let path = self.path.join(format!("{:020}.{SUFFIX}", last.map_or(0, |log_id| log_id.index)));
        rename_durably(temporary, &path)?;
        let kept = SnapshotFile::open(&path)?;
        for older in self.files()?.into_iter().filter(|other| *other < path) {
            fs::remove_file(older)?;
        }
        sync_folder(&self.path)?;
        Ok(kept)
    }

    /// Returns the snapshots' files, the newest last.
    fn files(&self) -> io::Result<Vec<PathBuf>> {
        let files = fs::read_dir(&self.path)?.map(|entry| entry.map(|entry| entry.path()));
        let mut files = files.collect::<io::Result<Vec<_>>>()?;
        files.retain(|path| path.extension().is_some_and(|extension| extension == SUFFIX));
        files.sort();
        Ok(files)
    }

    fn temporary(&self) -> PathBuf {
        self.path.join(format!("{:016x}.tmp", rand::random::<u64>()))
    }
}

/// Writes the items of one snapshot.
#[derive(Debug)]
pub(in crate::raft) struct SnapshotWriter<W = BufWriter<File>> {
    file: W,
    checksum: crc32fast::Hasher,
    items: u64,
}

impl<W: Write> SnapshotWriter<W> {
    pub(in crate::raft) fn new(file: W, meta: &SnapshotMeta) -> io::Result<Self> {
        let mut writer = Self { file, checksum: crc32fast::Hasher::new(), items: 0 };
        writer.write(MAGIC)?;
        writer.push(&SnapshotItem::Meta(meta.clone()))?;
        Ok(writer)
    }

    pub(in crate::raft) fn push(&mut self, item: &SnapshotItem) -> io::Result<()> {
        let bytes = codec::encode(item).map_err(io::Error::other)?;
        let length = u32::try_from(bytes.len()).ok().filter(|length| *length <= FRAME_BYTES_MAX);
        let Some(length) = length else { return Err(invalid("an item of a snapshot is too large")) };
        self.write(&length.to_be_bytes())?;
        self.write(&bytes)?;
        self.items += 1;
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum.update(bytes);
        self.file.write_all(bytes)
    }

    /// Writes the `End` item and the checksum, and returns the file, which is not synced yet.
    pub(in crate::raft) fn end(mut self) -> io::Result<W> {
        self.push(&SnapshotItem::End { items: self.items })?;
        let checksum = self.checksum.finalize();
        self.file.write_all(&checksum.to_be_bytes())?;
        Ok(self.file)
    }
}

/// A callback for each item read. Not generic, so that the reader is compiled only once.
pub(in crate::raft) type TakeItem<'a> = &'a mut dyn FnMut(SnapshotItem) -> io::Result<()>;

/// Reads a snapshot from start to end, passes its records and room snapshots to `take`, and returns its metadata. Use
/// the items only if this succeeds: the checksum is checked last. Blocks on I/O.
pub(in crate::raft) fn read_snapshot(file: &SnapshotFile, take: TakeItem<'_>) -> io::Result<SnapshotMeta> {
    read_items(&mut BufReader::new(file.reader()), take)
}

/// Like [`read_snapshot`], from any source.
pub(in crate::raft) fn read_items(file: &mut dyn Read, take: TakeItem<'_>) -> io::Result<SnapshotMeta> {
    let mut source = Source { file, checksum: crc32fast::Hasher::new() };
    let mut magic = [0; MAGIC.len()];
    source.fill(&mut magic)?;
    if magic != *MAGIC {
        return Err(invalid("it is not a snapshot of roomraft"));
    }
    let SnapshotItem::Meta(meta) = source.item()? else { return Err(invalid("it does not begin with its meta")) };
    let mut count = 1;
    loop {
        match source.item()? {
            SnapshotItem::Meta(_) => return Err(invalid("it has two metas")),
            SnapshotItem::End { items } if items == count => break,
            SnapshotItem::End { .. } => return Err(invalid("items are missing")),
            item => take(item)?,
        }
        count += 1;
    }
    let expected = source.checksum.clone().finalize();
    let mut found = [0; 4];
    source.fill(&mut found)?;
    if u32::from_be_bytes(found) != expected {
        return Err(invalid("its checksum does not match"));
    }
    match source.file.read(&mut [0])? {
        0 => Ok(meta),
        _ => Err(invalid("bytes follow its end")),
    }
}

/// Checks that a snapshot sent by a leader is intact and is the one that was announced. Blocks on I/O.
pub(in crate::raft) fn check_snapshot(file: &SnapshotFile, announced: &SnapshotMeta) -> io::Result<()> {
    let found = read_snapshot(file, &mut |_| Ok(()))?;
    if found == *announced { Ok(()) } else { Err(invalid("it is not the one that was announced")) }
}

struct Source<'a> {
    file: &'a mut dyn Read,
    checksum: crc32fast::Hasher,
}

impl Source<'_> {
    fn fill(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact(buffer)?;
        self.checksum.update(buffer);
        Ok(())
    }

    fn item(&mut self) -> io::Result<SnapshotItem> {
        let mut length = [0; 4];
        self.fill(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length > FRAME_BYTES_MAX {
            return Err(invalid("an item has an impossible length"));
        }
        let mut bytes = Vec::new();
        Read::take(&mut self.file, u64::from(length)).read_to_end(&mut bytes)?;
        if bytes.len() < length as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.checksum.update(&bytes);
        codec::decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}

fn invalid(problem: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the snapshot cannot be used: {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder() -> (tempfile::TempDir, SnapshotFolder) {
        let directory = tempfile::tempdir().expect("a folder");
        let folder = SnapshotFolder::open(directory.path().join("snapshots")).expect("made");
        (directory, folder)
    }

    fn meta(index: u64) -> SnapshotMeta {
        let leader_id = openraft::vote::leader_id_adv::LeaderId { term: 1, node_id: 2 };
        SnapshotMeta { last_log_id: Some(LogId { leader_id, index }), ..SnapshotMeta::default() }
    }

    fn write(folder: &SnapshotFolder, index: u64) -> SnapshotFile {
        let room_id = RoomId::new("arena-1").expect("an id");
        folder
            .write(&meta(index), |writer| {
                writer.push(&SnapshotItem::RoomBytes { room_id, index: 3, bytes: Bytes::from_static(b"state") })
            })
            .expect("written")
    }

    #[test]
    fn only_the_newest_snapshot_is_kept() {
        let (_directory, folder) = folder();
        write(&folder, 9);
        write(&folder, 10);
        let (found, file) = folder.newest().expect("readable").expect("there");
        assert_eq!((found, folder.files().expect("listed").len()), (meta(10), 1));
        let mut rooms = Vec::new();
        read_snapshot(&file, &mut |item| {
            rooms.push(format!("{item:?}"));
            Ok(())
        })
        .expect("whole");
        assert_eq!(rooms.len(), 1);
        assert!(rooms[0].contains("arena-1") && rooms[0].contains("state"));
    }

    #[test]
    fn full_disk_is_recorded_as_a_failure() {
        let (_directory, folder) = folder();
        let garbled = folder.write(&meta(9), |_| Err(invalid("a room is missing")));
        assert!(garbled.is_err() && folder.failure().is_none(), "the disk is not to blame");
        let full = folder.clone().write(&meta(9), |_| Err(io::ErrorKind::StorageFull.into()));
        assert_eq!(full.expect_err("full").kind(), io::ErrorKind::StorageFull);
        assert!(folder.files().expect("listed").is_empty());
        assert_eq!(fs::read_dir(&folder.path).expect("listed").count(), 0, "the space is free again");
        assert!(folder.failure().is_some());
    }

    #[test]
    fn every_garbled_or_missing_byte_is_noticed() {
        let (_directory, folder) = folder();
        let file = write(&folder, 9);
        let whole = fs::read(file.path()).expect("read");
        for position in 0..whole.len() {
            let mut garbled = whole.clone();
            garbled[position] ^= 0x10;
            fs::write(file.path(), &garbled).expect("written");
            assert!(folder.newest().expect("listed").is_none(), "byte {position} garbled");
            fs::write(file.path(), &whole[..position]).expect("written");
            assert!(folder.newest().expect("listed").is_none(), "cut to {position} bytes");
        }
    }
}
