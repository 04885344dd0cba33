//! The state machine's records in a sled database, which can always be deleted and rebuilt.
//!
//! After a clean shutdown the store avoids a log replay. It also holds the room snapshots, which are not kept in
//! memory. The source of truth is the newest Raft snapshot and the log after it. sled's `flush` is not an fsync, and a
//! damaged database may open and return wrong data. So it is opened only if [`super::clean_mark`] says that it is
//! complete; otherwise it is deleted and rebuilt.
//!
//! All records share one tree, and the first byte of a key gives the kind. Every value begins with a checksum of its
//! key and content. An empty value means that the real value is stored in [`super::large_values`].
//!
//! sled reuses the space of old values, but its file hardly ever shrinks. So a store that has become
//! [wasteful](Store::is_wasteful) is copied to a new one and removed.

use std::{
    fmt,
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use bytes::Bytes;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};

use super::large_values::{self, LargeValues};
use crate::{
    codec,
    model::RoomId,
    raft::{
        storage::files::sync_tree,
        types::{LogId, StoredMembership},
    },
    registry::{Record, RecordKind},
    util::open_files::shortage,
};

/// The file that sled keeps locked while it is open.
const DATABASE_FILE: &str = "db";
const APPLIED_KEY: &[u8] = b"a";
const ROOM_BYTES: u8 = b'b';
/// Size of sled's page cache in bytes. Small, because the registry is read from memory.
const CACHE_BYTES: u64 = 16 * 1024 * 1024;
/// Number of changes after which sled's replaced pages are freed. Each change leaves kilobytes of garbage.
const CHANGES_PER_CLEANUP: usize = 64;
/// Maximum size of a value stored in sled, in bytes. sled moves any page larger than 128 KiB to a separate file. This
/// limit keeps even a full page below that size.
const SMALL_BYTES_MAX: usize = 6 * 1024;
/// Extra disk space in bytes that sled may use, beyond a multiple of the live data, before the store is compacted.
const SPARE_BYTES: u64 = 32 * 1024 * 1024;

/// The last applied entry, and the cluster's membership at that entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct AppliedState {
    pub(in crate::raft) last_applied: Option<LogId>,
    pub(in crate::raft) membership: StoredMembership,
}

/// A set of changes to write to the store. The write need not be atomic, because the database is reopened only after a
/// clean shutdown.
#[derive(Default)]
pub(in crate::raft) struct StoreBatch {
    /// Pairs of key and new value. A value of `None` deletes the key.
    changes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl StoreBatch {
    pub(in crate::raft) fn put(&mut self, kind: RecordKind, key: &[u8], value: &[u8]) {
        self.insert(record_key(kind, key), value);
    }

    pub(in crate::raft) fn remove(&mut self, kind: RecordKind, key: &[u8]) {
        self.delete(record_key(kind, key));
    }

    pub(in crate::raft) fn put_room_bytes(&mut self, room_id: &RoomId, index: u64, bytes: &[u8]) {
        self.insert(room_bytes_key(room_id, index), bytes);
    }

    pub(in crate::raft) fn remove_room_bytes(&mut self, room_id: &RoomId, index: u64) {
        self.delete(room_bytes_key(room_id, index));
    }

    pub(in crate::raft) fn put_applied(&mut self, applied: &AppliedState) -> io::Result<()> {
        let value = codec::encode(applied).map_err(io::Error::other)?;
        self.insert(APPLIED_KEY.to_vec(), &value);
        Ok(())
    }

    fn insert(&mut self, key: Vec<u8>, content: &[u8]) {
        let value = [&checksum(&key, content).to_be_bytes(), content].concat();
        self.changes.push((key, Some(value)));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.changes.push((key, None));
    }
}

/// An item read from the store while it is being opened.
#[derive(Debug)]
pub(in crate::raft) enum StoredItem {
    Applied(AppliedState),
    Record(Record),
    RoomBytes { room_id: RoomId, index: u64, bytes: Bytes },
}

/// An open database. Every method blocks on the disk. Many threads may read, but only one at a time may write.
pub(in crate::raft) struct Store {
    folder: PathBuf,
    /// The sled database; `None` after `close`.
    database: RwLock<Option<sled::Db>>,
    large_values: LargeValues,
    /// The size of the keys and values in sled.
    small_bytes: AtomicU64,
    /// The size of the values in files.
    large_bytes: AtomicU64,
    is_temporary: AtomicBool,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Store")
    }
}

impl Store {
    /// Creates an empty store in `folder`.
    pub(in crate::raft) fn create(folder: &Path) -> io::Result<Self> {
        Self::open(folder, |_| ())
    }

    /// Opens the store in `folder`. Checks every item and passes it to `take`, in key order.
    pub(in crate::raft) fn open(folder: &Path, mut take: impl FnMut(StoredItem)) -> io::Result<Self> {
        // Disable sled's flusher, whose two syncs a second would compete with the log. sled reuses space without it.
        let config = sled::Config::new().path(folder).cache_capacity(CACHE_BYTES).flush_every_ms(None);
        let database = config.open().map_err(sled_error)?;
        let large_values = LargeValues::open(folder)?;
        let (mut small_bytes, mut large_bytes) = (0, 0);
        for pair in &*database {
            let (key, value) = pair.map_err(sled_error)?;
            small_bytes += size_of_pair(&key, &value);
            if value.is_empty() {
                let value = large_values.read(&key)?.ok_or_else(|| damaged("the file of a value is missing"))?;
                large_bytes += value.len() as u64;
                take(stored_item(&key, checked(&key, &value)?)?);
            } else {
                take(stored_item(&key, checked(&key, &value)?)?);
            }
        }
        Ok(Self {
            folder: folder.to_owned(),
            database: RwLock::new(Some(database)),
            large_values,
            small_bytes: small_bytes.into(),
            large_bytes: large_bytes.into(),
            is_temporary: AtomicBool::new(false),
        })
    }

    /// Writes changes, but not durably.
    pub(in crate::raft) fn write(&self, batch: StoreBatch) -> io::Result<()> {
        for (count, (key, value)) in batch.changes.into_iter().enumerate() {
            self.set(&key, value.as_deref())?;
            free_old_pages(count);
        }
        Ok(())
    }

    /// Reads the room snapshot that was saved by the command at `index`.
    pub(in crate::raft) fn room_bytes(&self, room_id: &RoomId, index: u64) -> io::Result<Option<Bytes>> {
        let key = room_bytes_key(room_id, index);
        let content = |value: &[u8]| checked(&key, value).map(Bytes::copy_from_slice);
        match self.with(|database| database.get(&key).map_err(sled_error))? {
            Some(value) if value.is_empty() => self.large_values.read(&key)?.as_deref().map(content).transpose(),
            value => value.as_deref().map(content).transpose(),
        }
    }

    /// Returns the total size of the keys and values in bytes. Does not block.
    pub(in crate::raft) fn live_bytes(&self) -> u64 {
        self.small_bytes.load(Ordering::Relaxed) + self.large_bytes.load(Ordering::Relaxed)
    }

    /// Whether sled wastes enough disk space to justify a [copy](Self::copy_to).
    pub(in crate::raft) fn is_wasteful(&self) -> io::Result<bool> {
        let taken = self.with(|database| database.size_on_disk().map_err(sled_error))?;
        Ok(taken > self.small_bytes.load(Ordering::Relaxed) * 5 / 2 + SPARE_BYTES)
    }

    /// Copies all items to an empty store.
    pub(in crate::raft) fn copy_to(&self, other: &Self) -> io::Result<()> {
        self.with(|database| {
            for (count, pair) in database.iter().enumerate() {
                let (key, value) = pair.map_err(sled_error)?;
                if value.is_empty() {
                    other.large_bytes.fetch_add(self.large_values.share(&key, &other.large_values)?, Ordering::Relaxed);
                }
                other.set(&key, Some(&value))?;
                free_old_pages(count);
            }
            Ok(())
        })
    }

    /// Closes the database, and syncs sled's files.
    pub(in crate::raft) fn close(&self) -> io::Result<()> {
        let Some(database) = self.database.write().take() else { return Ok(()) };
        database.flush().map_err(sled_error)?;
        drop(database);
        // sled's own threads use the database a little longer: wait until they release the lock on its file.
        File::open(self.folder.join(DATABASE_FILE))?.lock()?;
        sync_tree(&self.folder, large_values::FOLDER)
    }

    /// Sets whether the store's directory is deleted when the store is dropped.
    pub(in crate::raft) fn set_temporary(&self, is_temporary: bool) {
        self.is_temporary.store(is_temporary, Ordering::Relaxed);
    }

    /// Replaces or removes a value. The change is not atomic. Concurrent readers are still safe: they read only room
    /// snapshots, and a stored room snapshot is never modified.
    fn set(&self, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        let large = value.filter(|value| value.len() > SMALL_BYTES_MAX);
        let small = if large.is_some() { Some(&[][..]) } else { value };
        let replaced = self.with(|database| {
            small.map_or_else(|| database.remove(key), |small| database.insert(key, small)).map_err(sled_error)
        })?;
        self.small_bytes.fetch_add(small.map_or(0, |small| size_of_pair(key, small)), Ordering::Relaxed);
        if let Some(replaced) = replaced {
            self.small_bytes.fetch_sub(size_of_pair(key, &replaced), Ordering::Relaxed);
            if replaced.is_empty() {
                self.large_bytes.fetch_sub(self.large_values.remove(key)?, Ordering::Relaxed);
            }
        }
        if let Some(large) = large {
            self.large_values.write(key, large)?;
            self.large_bytes.fetch_add(large.len() as u64, Ordering::Relaxed);
        }
        Ok(())
    }

    fn with<T>(&self, work: impl FnOnce(&sled::Db) -> io::Result<T>) -> io::Result<T> {
        match &*self.database.read() {
            Some(database) => work(database),
            None => Err(io::Error::other("the store is closed")),
        }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if !self.is_temporary.load(Ordering::Relaxed) {
            return;
        }
        let (database, folder) = (self.database.get_mut().take(), std::mem::take(&mut self.folder));
        let remove = move || {
            drop(database);
            if let Err(error) = std::fs::remove_dir_all(&folder) {
                tracing::warn!(folder = %folder.display(), %error, "a replaced store is removed at the next start");
            }
        };
        // Delete on a new thread: the store may be dropped on a tokio worker, which must not block on the disk.
        let _ = std::thread::Builder::new().name("store-removal".to_owned()).spawn(remove);
    }
}

/// Periodically frees the memory of sled's obsolete pages. `count` is the index of the current change within a write.
/// sled leaves this work to crossbeam-epoch, which is so slow that a busy node would use gigabytes.
fn free_old_pages(count: usize) {
    // Each change leaves about four obsolete pages, and one call to crossbeam's `flush` frees up to 512.
    if count.is_multiple_of(CHANGES_PER_CLEANUP) {
        crossbeam_epoch::pin().flush();
    }
}

fn size_of_pair(key: &[u8], value: &[u8]) -> u64 {
    (key.len() + value.len()) as u64
}

fn stored_item(key: &[u8], content: &[u8]) -> io::Result<StoredItem> {
    if key == APPLIED_KEY {
        return codec::decode(content).map(StoredItem::Applied).map_err(damaged);
    }
    match key.split_first() {
        Some((&ROOM_BYTES, rest)) => {
            let (room_id, index) = rest.split_last_chunk::<8>().ok_or_else(|| damaged("a key is too short"))?;
            let room_id = room_id.strip_suffix(&[0]).and_then(|id| std::str::from_utf8(id).ok());
            let room_id = room_id.and_then(|id| RoomId::new(id).ok()).ok_or_else(|| damaged("a key has no room id"))?;
            let bytes = Bytes::copy_from_slice(content);
            Ok(StoredItem::RoomBytes { room_id, index: u64::from_be_bytes(*index), bytes })
        }
        Some((byte, rest)) => {
            let kind = kind_of(*byte).ok_or_else(|| damaged("a key of an unknown kind"))?;
            Ok(StoredItem::Record(Record { kind, key: rest.to_vec(), value: content.to_vec() }))
        }
        None => Err(damaged("an empty key")),
    }
}

const KINDS: [(RecordKind, u8); 6] = [
    (RecordKind::Header, b'h'),
    (RecordKind::Server, b's'),
    (RecordKind::Room, b'r'),
    (RecordKind::Seat, b't'),
    (RecordKind::Lock, b'l'),
    (RecordKind::Proposer, b'p'),
];

fn kind_of(byte: u8) -> Option<RecordKind> {
    KINDS.iter().find(|(_, known)| *known == byte).map(|(kind, _)| *kind)
}

fn record_key(kind: RecordKind, key: &[u8]) -> Vec<u8> {
    let byte = match kind {
        RecordKind::Header => b'h',
        RecordKind::Server => b's',
        RecordKind::Room => b'r',
        RecordKind::Seat => b't',
        RecordKind::Lock => b'l',
        RecordKind::Proposer => b'p',
    };
    [&[byte], key].concat()
}

/// Builds the key of a room snapshot. A zero byte ends the room id, which contains no control characters.
fn room_bytes_key(room_id: &RoomId, index: u64) -> Vec<u8> {
    [&[ROOM_BYTES], room_id.as_str().as_bytes(), &[0], &index.to_be_bytes()].concat()
}

fn checksum(key: &[u8], content: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(key);
    hasher.update(content);
    hasher.finalize()
}

fn checked<'a>(key: &[u8], value: &'a [u8]) -> io::Result<&'a [u8]> {
    match value.split_first_chunk::<4>() {
        Some((expected, content)) if u32::from_be_bytes(*expected) == checksum(key, content) => Ok(content),
        _ => Err(damaged("the checksum of a record does not match")),
    }
}

fn damaged(problem: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem)
}

fn sled_error(error: sled::Error) -> io::Error {
    match error {
        // sled has replaced the OS message with debug output, so use the error kind for a readable message.
        sled::Error::Io(error) if error.kind() != io::ErrorKind::Other => {
            shortage(&error.to_string()).unwrap_or_else(|| error.kind().into())
        }
        sled::Error::Io(error) => error,
        other => io::Error::other(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[test]
    fn large_batches_use_bounded_memory() {
        let resident_kib = || {
            let status = std::fs::read_to_string("/proc/self/status").expect("a status");
            let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a line");
            line.trim_end_matches("kB").trim().parse::<usize>().expect("a number")
        };
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::create(folder.path()).expect("created");
        let before = resident_kib();
        let mut keys = 0_u64..;
        for _ in 0..15 {
            let mut batch = StoreBatch::default();
            for key in keys.by_ref().take(20_000) {
                batch.put(RecordKind::Room, &key.to_be_bytes(), &[7; 500]);
            }
            store.write(batch).expect("written");
        }
        let grown = resident_kib().saturating_sub(before) / 1024;
        assert!(grown < 200, "300,000 records of 500 bytes in a cache of 16 MiB took {grown} MiB");
    }

    fn room_id() -> RoomId {
        RoomId::new("arena-1").expect("an id")
    }

    /// Closes and reopens a store, and lists its items.
    fn reopened(store: &Store) -> io::Result<(Store, Vec<String>)> {
        store.close().expect("closed");
        let mut found = Vec::new();
        let store = Store::open(&store.folder, |item| {
            found.push(match item {
                StoredItem::Record(record) => format!("{:?}", record.kind),
                StoredItem::Applied(_) => "applied".to_owned(),
                StoredItem::RoomBytes { room_id, index, .. } => format!("{room_id}/{index}"),
            });
        })?;
        found.sort();
        Ok((store, found))
    }

    #[test]
    fn items_persist_and_bad_checksums_are_rejected() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::create(folder.path()).expect("created");
        let mut batch = StoreBatch::default();
        for (kind, _) in KINDS {
            batch.put(kind, b"key", b"value");
        }
        batch.put_room_bytes(&room_id(), 7, b"state");
        batch.put_applied(&AppliedState::default()).expect("encodes");
        store.write(batch).expect("written");
        assert_eq!(store.room_bytes(&room_id(), 7).expect("read").as_deref(), Some(&b"state"[..]));
        assert_eq!(store.room_bytes(&room_id(), 8).expect("read"), None);

        let (store, found) = reopened(&store).expect("opened");
        assert_eq!(found, ["Header", "Lock", "Proposer", "Room", "Seat", "Server", "applied", "arena-1/7"]);

        store.set(&record_key(RecordKind::Lock, b"key"), Some(b"0000value")).expect("written");
        assert!(reopened(&store).is_err());
    }

    #[test]
    fn truncated_or_missing_value_file_is_detected() {
        let damages: [fn(&Path) -> io::Result<()>; 2] =
            [|file| File::options().write(true).open(file)?.set_len(4096), |file| std::fs::remove_file(file)];
        for damage in damages {
            let folder = tempfile::tempdir().expect("a folder");
            let store = Store::create(folder.path()).expect("created");
            let mut batch = StoreBatch::default();
            batch.put_room_bytes(&room_id(), 7, &[1; SMALL_BYTES_MAX]);
            store.write(batch).expect("written");
            let (store, _) = reopened(&store).expect("it is whole");
            for file in std::fs::read_dir(folder.path().join(large_values::FOLDER)).expect("listed") {
                damage(&file.expect("a file").path()).expect("damaged");
            }
            assert_eq!(reopened(&store).expect_err("damaged").kind(), io::ErrorKind::InvalidData);
        }
    }

    #[test]
    fn copied_store_is_independent_of_the_original() {
        let folder = tempfile::tempdir().expect("a folder");
        let [original, copy] = ["1", "2"].map(|name| Store::create(&folder.path().join(name)).expect("created"));
        let sizes = [(1, 10), (2, 100_000)];
        let mut batch = StoreBatch::default();
        for (index, size) in sizes {
            batch.put_room_bytes(&room_id(), index, &vec![1; size]);
        }
        original.write(batch).expect("written");
        original.copy_to(&copy).expect("copied");
        assert_eq!(copy.live_bytes(), original.live_bytes());

        let mut batch = StoreBatch::default();
        batch.put_room_bytes(&room_id(), 1, &vec![2; 50_000]);
        batch.put_room_bytes(&room_id(), 2, &vec![2; 50_000]);
        batch.remove_room_bytes(&room_id(), 1);
        copy.write(batch).expect("written");
        for (index, size) in sizes {
            assert_eq!(original.room_bytes(&room_id(), index).expect("read"), Some(vec![1; size].into()));
        }
        let (counted, (copy, found)) = (copy.live_bytes(), reopened(&copy).expect("opened"));
        assert_eq!((copy.live_bytes(), found), (counted, vec!["arena-1/2".to_owned()]));
    }
}
