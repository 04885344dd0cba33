//! The state machine's records in a sled database, which can always be deleted and rebuilt.
//!
//! After a clean shutdown the store avoids a log replay. It holds the records, and the locations of room snapshots.
//! The source of truth is the newest Raft snapshot and the log after it. sled's `flush` is not an fsync, and a
//! damaged database may open and return wrong data. So it is opened only if [`super::clean_mark`] says that it is
//! complete; otherwise it is deleted and rebuilt.
//!
//! All records share one tree, and the first byte of a key gives the kind. Every value begins with a checksum of its
//! key and content. An empty value means that the real value is stored in [`super::large_values`].
//!
//! sled reuses the space of old values, but its file hardly ever shrinks. So a store that has become
//! [wasteful](Store::is_wasteful) is replaced.

use std::{
    fmt,
    fs::File,
    io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use super::large_values::{self, LargeValues};
use crate::{
    codec,
    raft::{
        storage::{
            error::damaged,
            files::sync_tree,
            snapshots::format::{Location, SnapshotItem, TakeItem},
        },
        types::{LogId, StoredMembership},
    },
    registry::{Record, RecordKind},
    util::open_files::shortage,
};

/// The file that sled keeps locked while it is open.
const DATABASE_FILE: &str = "db";
const APPLIED_KEY: &[u8] = b"a";
const LOCATION: u8 = b'x';
/// Size of sled's page cache in bytes. Small, because the registry is read from memory.
const CACHE_BYTES: u64 = 16 * 1024 * 1024;
/// Number of changes after which sled's replaced pages are freed. Each change leaves kilobytes of garbage.
const CHANGES_PER_CLEANUP: usize = 64;
/// Maximum size of a value stored in sled, in bytes. sled moves any page larger than 128 KiB to a separate file. This
/// limit keeps even a full page below that size.
const SMALL_BYTES_MAX: usize = 6 * 1024;
/// Extra disk space in bytes that sled may use, beyond a multiple of the live data, before the store is compacted.
const SPARE_BYTES: u64 = 32 * 1024 * 1024;
/// That multiple, in percent.
const WASTEFUL_PERCENT: u64 = 250;

/// The last applied entry, and the cluster's membership at that entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct AppliedState {
    pub(in crate::raft) last_applied: Option<LogId>,
    pub(in crate::raft) membership: StoredMembership,
}

/// An open database. Every method blocks on the disk. Writes are neither atomic nor durable, because the database is
/// reopened only after a clean shutdown.
pub(in crate::raft) struct Store {
    folder: PathBuf,
    database: sled::Db,
    large_values: LargeValues,
    /// The size of the keys and values in sled.
    live_bytes: u64,
    /// The disk space that counts as wasteful, in percent of `live_bytes`.
    wasteful_percent: u64,
    changes: usize,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Store")
    }
}

impl Store {
    /// Opens or creates the store in `folder`. Checks every item and passes it to `take`, in key order.
    pub(super) fn open(folder: &Path, take: TakeItem<'_>) -> io::Result<(Self, AppliedState)> {
        // Disable sled's flusher, whose two syncs a second would compete with the log. sled reuses space without it.
        let config = sled::Config::new().path(folder).cache_capacity(CACHE_BYTES).flush_every_ms(None);
        let database = config.open().map_err(sled_error)?;
        let large_values = LargeValues::open(folder)?;
        let mut live_bytes = 0;
        let mut applied = AppliedState::default();
        for (count, pair) in database.iter().enumerate() {
            let (key, mut value) = pair.map_err(sled_error)?;
            live_bytes += size_of_pair(&key, &value);
            if value.is_empty() {
                value = large_values.read(&key)?.ok_or_else(|| damaged("the file of a value is missing"))?.into();
            }
            let content = checked(&key, &value)?;
            if key == APPLIED_KEY {
                applied = codec::decode(content).map_err(damaged)?;
            } else {
                take(stored_item(&key, content)?)?;
            }
            free_old_pages(count);
        }
        let folder = folder.to_owned();
        let wasteful_percent = WASTEFUL_PERCENT;
        Ok((Self { folder, database, large_values, live_bytes, wasteful_percent, changes: 0 }, applied))
    }

    /// Writes a record, or deletes it if `value` is `None`.
    pub(super) fn set_record(&mut self, kind: RecordKind, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        self.set(&record_key(kind, key), value)
    }

    /// Writes or deletes the location of the room snapshot with this index.
    pub(super) fn set_location(&mut self, index: u64, location: Option<Location>) -> io::Result<()> {
        let value = location.as_ref().map(codec::encode).transpose().map_err(io::Error::other)?;
        self.set(&[&[LOCATION][..], &index.to_be_bytes()].concat(), value.as_deref())
    }

    pub(super) fn set_applied(&mut self, applied: &AppliedState) -> io::Result<()> {
        self.set(APPLIED_KEY, Some(&codec::encode(applied).map_err(io::Error::other)?))
    }

    /// Whether sled wastes enough disk space to justify filling a new database.
    pub(super) fn is_wasteful(&self) -> io::Result<bool> {
        Ok(self.bytes_beyond_spare()? > self.live_bytes * self.wasteful_percent / 100)
    }

    /// Records that the database is as compact as a new one gets, so that it does not count as wasteful yet.
    pub(super) fn note_filled(&mut self) -> io::Result<()> {
        self.wasteful_percent = WASTEFUL_PERCENT.max(self.bytes_beyond_spare()? * 125 / self.live_bytes.max(1));
        Ok(())
    }

    fn bytes_beyond_spare(&self) -> io::Result<u64> {
        Ok(self.database.size_on_disk().map_err(sled_error)?.saturating_sub(SPARE_BYTES))
    }

    /// Closes the database, and syncs sled's files.
    pub(super) fn close(self) -> io::Result<()> {
        self.database.flush().map_err(sled_error)?;
        drop(self.database);
        // sled's own threads use the database a little longer: wait until they release the lock on its file.
        File::open(self.folder.join(DATABASE_FILE))?.lock()?;
        sync_tree(&self.folder, large_values::FOLDER)
    }

    fn set(&mut self, key: &[u8], content: Option<&[u8]>) -> io::Result<()> {
        let value = content.map(|content| [&checksum(key, content).to_be_bytes(), content].concat());
        let large = value.as_deref().filter(|value| value.len() > SMALL_BYTES_MAX);
        let small = if large.is_some() { Some(&[][..]) } else { value.as_deref() };
        let replaced = small.map_or_else(|| self.database.remove(key), |small| self.database.insert(key, small));
        self.live_bytes += small.map_or(0, |small| size_of_pair(key, small));
        if let Some(replaced) = replaced.map_err(sled_error)? {
            self.live_bytes -= size_of_pair(key, &replaced);
            if replaced.is_empty() {
                self.large_values.remove(key)?;
            }
        }
        self.changes += 1;
        free_old_pages(self.changes);
        large.map_or(Ok(()), |large| self.large_values.write(key, large))
    }
}

/// Periodically frees the memory of sled's obsolete pages. `count` is the number of changes so far.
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

fn stored_item(key: &[u8], content: &[u8]) -> io::Result<SnapshotItem> {
    match key.split_first() {
        Some((&LOCATION, index)) => {
            let index = u64::from_be_bytes(index.try_into().map_err(damaged)?);
            Ok(SnapshotItem::RoomLocation { index, location: codec::decode(content).map_err(damaged)? })
        }
        Some((byte, rest)) => {
            let kind = kind_of(*byte).ok_or_else(|| damaged("a key of an unknown kind"))?;
            Ok(SnapshotItem::Record(Record { kind, key: rest.to_vec(), value: content.to_vec() }))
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
        let (mut store, _) = open(folder.path()).expect("created");
        let before = resident_kib();
        for key in 0..300_000_u64 {
            store.set_record(RecordKind::Room, &key.to_be_bytes(), Some(&[7; 500])).expect("written");
        }
        let grown = resident_kib().saturating_sub(before) / 1024;
        assert!(grown < 200, "300,000 records of 500 bytes in a cache of 16 MiB took {grown} MiB");
    }

    /// Opens a store, and lists its items.
    fn open(folder: &Path) -> io::Result<(Store, Vec<String>)> {
        let mut found = Vec::new();
        let (store, _) = Store::open(folder, &mut |item| {
            found.push(match item {
                SnapshotItem::Record(record) => format!("{:?}", record.kind),
                SnapshotItem::RoomLocation { index, location } => format!("{index} in {}", location.pack),
                other => panic!("{other:?}"),
            });
            Ok(())
        })?;
        found.sort();
        Ok((store, found))
    }

    #[test]
    fn items_persist_and_bad_checksums_are_rejected() {
        let folder = tempfile::tempdir().expect("a folder");
        let (mut store, _) = open(folder.path()).expect("created");
        for (kind, _) in KINDS {
            store.set_record(kind, b"key", Some(b"value")).expect("written");
        }
        store.set_location(7, Some(Location { pack: 2, offset: 0 })).expect("written");
        store.close().expect("closed");
        let (store, found) = open(folder.path()).expect("opened");
        assert_eq!(found, ["7 in 2", "Header", "Lock", "Proposer", "Room", "Seat", "Server"]);

        store.database.insert(record_key(RecordKind::Lock, b"key"), b"0000value").expect("written");
        store.close().expect("closed");
        assert!(open(folder.path()).is_err());
    }

    #[test]
    fn truncated_or_missing_value_file_is_detected() {
        let damages: [fn(&Path) -> io::Result<()>; 2] =
            [|file| File::options().write(true).open(file)?.set_len(4096), |file| std::fs::remove_file(file)];
        for damage in damages {
            let folder = tempfile::tempdir().expect("a folder");
            let (mut store, _) = open(folder.path()).expect("created");
            store.set_record(RecordKind::Room, b"key", Some(&[1; SMALL_BYTES_MAX])).expect("written");
            store.close().expect("closed");
            open(folder.path()).expect("it is whole").0.close().expect("closed");
            for file in std::fs::read_dir(folder.path().join(large_values::FOLDER)).expect("listed") {
                damage(&file.expect("a file").path()).expect("damaged");
            }
            assert_eq!(open(folder.path()).expect_err("damaged").kind(), io::ErrorKind::InvalidData);
        }
    }
}
