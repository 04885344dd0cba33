//! Restores the state machine at start: from the store if that is known to be complete, otherwise
//! from the newest Raft snapshot. openraft then replays the rest of the log.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::mpsc,
    time::Duration,
};

use parking_lot::Mutex;

use super::{
    clean_mark::{self, CleanMark},
    store::{AppliedState, Store, StoreBatch, StoredItem},
};
use crate::{
    model::RoomId,
    raft::{
        storage::{
            error::StorageError,
            snapshots::{SnapshotItem, read_snapshot, snapshot_file::SnapshotFile},
        },
        types::{LogId, SnapshotMeta},
    },
    registry::{Record, Registry},
    util::private_files::create_folder,
};

/// The parent directory of the databases. Each has a numbered subdirectory, because a snapshot install or a compaction
/// fills a new database while the old one is still being read. The subdirectories are never renamed, because files are
/// opened by path.
const FOLDER: &str = "sled";
/// The timeout for opening and scanning a database: with a damaged one sled may never finish.
const OPEN_DEADLINE: Duration = Duration::from_mins(1);
/// Batch size in bytes for loading a Raft snapshot into a new store.
const FILL_BYTES: usize = 4 * 1024 * 1024;

/// The registry, last applied entry and store, as loaded from disk or from a Raft snapshot.
#[derive(Debug)]
pub(in crate::raft) struct Restored {
    pub(in crate::raft) registry: Registry,
    pub(in crate::raft) applied: AppliedState,
    pub(in crate::raft) store: Store,
}

/// Removes the databases if the last shutdown was not clean, because [`restore`] cannot use them. Blocks on I/O.
pub(in crate::raft) fn remove_unclean(data_dir: &Path) -> io::Result<()> {
    let folder = data_dir.join(FOLDER);
    if clean_mark::is_present(data_dir) || !folder.exists() {
        return Ok(());
    }
    generations(&folder)?.into_iter().try_for_each(|(_, database)| fs::remove_dir_all(database))
}

/// Restores the state machine in `data_dir`. Blocks on I/O.
pub(in crate::raft) fn restore(
    data_dir: &Path,
    snapshot: Option<&(SnapshotMeta, SnapshotFile)>,
) -> Result<Restored, StorageError> {
    let folder = data_dir.join(FOLDER);
    let covered = snapshot.and_then(|(meta, _)| meta.last_log_id);
    let reason = match clean_mark::take(data_dir).map_err(|error| StorageError::io("read", data_dir, &error))? {
        Some(mark) => match load_newest(&folder, &mark, covered) {
            Ok(restored) => return Ok(restored),
            Err(reason) => Some(reason),
        },
        None => folder.exists().then(|| "the last shutdown was not clean".to_owned()),
    };
    if let Some(reason) = reason {
        tracing::warn!(%reason, snapshot = ?covered.map(|log_id| log_id.index), "sled is rebuilt from the newest Raft snapshot and the log");
    }
    rebuild(&folder, snapshot).map_err(|error| StorageError::io("rebuild", &folder, &error))
}

/// Creates an empty, temporary store next to the existing ones. Blocks on I/O.
pub(in crate::raft) fn new_store(data_dir: &Path) -> io::Result<Store> {
    // Ensures unique directory numbers when a snapshot install and a compaction create stores concurrently.
    static NUMBERING: Mutex<()> = Mutex::new(());
    let folder = data_dir.join(FOLDER);
    let generation = {
        let _numbering = NUMBERING.lock();
        create_folder(&folder)?;
        let newest = generations(&folder)?.pop().map_or(0, |(number, _)| number);
        let generation = folder.join((newest + 1).to_string());
        create_folder(&generation)?;
        generation
    };
    let store = Store::create(&generation)?;
    store.set_temporary(true);
    Ok(store)
}

/// Fills an empty store from a Raft snapshot. After an error the store is incomplete and not used. Blocks on I/O.
pub(in crate::raft) fn fill(store: Store, file: &SnapshotFile) -> io::Result<Restored> {
    let (mut batch, mut batch_bytes, mut contents) = (StoreBatch::default(), 0, Collected::default());
    let meta = read_snapshot(file, &mut |item| {
        match &item {
            SnapshotItem::Record(record) => {
                batch.put(record.kind, &record.key, &record.value);
                batch_bytes += record.value.len();
            }
            SnapshotItem::RoomBytes { room_id, index, bytes } => {
                batch.put_room_bytes(room_id, *index, bytes);
                batch_bytes += bytes.len();
            }
            SnapshotItem::Meta(_) | SnapshotItem::End { .. } => {}
        }
        contents.take(item);
        if batch_bytes >= FILL_BYTES {
            batch_bytes = 0;
            store.write(std::mem::take(&mut batch))?;
        }
        Ok(())
    })?;
    let applied = AppliedState { last_applied: meta.last_log_id, membership: meta.last_membership };
    batch.put_applied(&applied)?;
    store.write(batch)?;
    let registry = contents.into_registry()?;
    Ok(Restored { registry, applied, store })
}

fn rebuild(folder: &Path, snapshot: Option<&(SnapshotMeta, SnapshotFile)>) -> io::Result<Restored> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => create_folder(folder)?,
    }
    let store = Store::create(&folder.join("1"))?;
    match snapshot {
        Some((_, file)) => fill(store, file),
        None => Ok(Restored { registry: Registry::default(), applied: AppliedState::default(), store }),
    }
}

/// Loads the newest database and removes the older ones.
fn load_newest(folder: &Path, mark: &CleanMark, covered: Option<LogId>) -> Result<Restored, String> {
    let mut generations = generations(folder).map_err(|error| error.to_string())?;
    let (_, newest) = generations.pop().ok_or("there is no database")?;
    for (_, older) in generations {
        fs::remove_dir_all(older).map_err(|error| error.to_string())?;
    }
    let restored = load_with_deadline(newest, OPEN_DEADLINE)?;
    if restored.applied.last_applied != mark.last_applied {
        return Err("it is not at the log index of the clean-shutdown marker".to_owned());
    }
    if CleanMark::of(mark.last_applied, &restored.registry) != *mark {
        return Err("its records do not match the clean-shutdown marker".to_owned());
    }
    if restored.applied.last_applied < covered {
        return Err("the newest Raft snapshot is ahead of it".to_owned());
    }
    Ok(restored)
}

/// Opens and scans a database on a separate thread: sled may panic or hang.
fn load_with_deadline(folder: PathBuf, deadline: Duration) -> Result<Restored, String> {
    let (done, outcome) = mpsc::channel();
    let work = move || {
        let loaded = std::panic::catch_unwind(|| load(&folder));
        let loaded = loaded.unwrap_or_else(|_| Err(io::Error::other("sled panicked")));
        // Sending fails only if the caller has timed out.
        let _ = done.send(loaded.map_err(|error| error.to_string()));
    };
    std::thread::Builder::new().name("sled-open".to_owned()).spawn(work).map_err(|error| error.to_string())?;
    outcome.recv_timeout(deadline).unwrap_or_else(|_| Err(format!("it was not open after {} s", deadline.as_secs())))
}

fn load(folder: &Path) -> io::Result<Restored> {
    let mut contents = Collected::default();
    let mut applied = None;
    let store = Store::open(folder, |item| match item {
        StoredItem::Applied(found) => applied = Some(found),
        StoredItem::Record(record) => contents.records.push(record),
        StoredItem::RoomBytes { room_id, index, bytes } => contents.note_room_bytes(room_id, index, &bytes),
    })?;
    // A node that was stopped before it applied anything has an empty store.
    let registry = if applied.is_none() { Registry::default() } else { contents.into_registry()? };
    Ok(Restored { registry, applied: applied.unwrap_or_default(), store })
}

fn generations(folder: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut generations = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if let Some(number) = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.parse().ok()) {
            generations.push((number, path));
        }
    }
    generations.sort();
    Ok(generations)
}

/// Collects registry records and the checksums of room snapshots, to rebuild and verify a registry.
#[derive(Debug, Default)]
pub(in crate::raft) struct Collected {
    records: Vec<Record>,
    room_bytes: BTreeMap<(RoomId, u64), u32>,
}

impl Collected {
    /// Collects one item. For a room snapshot, keeps only the checksum.
    pub(in crate::raft) fn take(&mut self, item: SnapshotItem) {
        match item {
            SnapshotItem::Record(record) => self.records.push(record),
            SnapshotItem::RoomBytes { room_id, index, bytes } => self.note_room_bytes(room_id, index, &bytes),
            SnapshotItem::Meta(_) | SnapshotItem::End { .. } => {}
        }
    }

    fn note_room_bytes(&mut self, room_id: RoomId, index: u64, bytes: &[u8]) {
        self.room_bytes.insert((room_id, index), crc32fast::hash(bytes));
    }

    /// Builds the registry from the collected records. Fails if a room's snapshot is missing or damaged.
    pub(in crate::raft) fn into_registry(self) -> io::Result<Registry> {
        let invalid = |problem: String| io::Error::new(io::ErrorKind::InvalidData, problem);
        let registry = Registry::restore(self.records).map_err(|error| invalid(error.to_string()))?;
        for (room_id, meta) in registry.snapshots() {
            if self.room_bytes.get(&(room_id.clone(), meta.index)) != Some(&meta.crc32) {
                return Err(invalid(format!("the snapshot of room {room_id} is missing or damaged")));
            }
        }
        Ok(registry)
    }
}
