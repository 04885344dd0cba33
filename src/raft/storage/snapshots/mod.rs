//! The Raft snapshot on a node's own disk.
//!
//! It is a checkpoint: the file `DATA/checkpoint` names a closed sled database with its checksums, and that refers to the
//! packs. Two databases take turns, so that a checkpoint writes only what has changed since the last but one.
//!
//! The order of writing is: update, close and sync the spare database, sync the packs and the new file, verify the file,
//! rename it, sync its directory. Only then is the former database spare, and are older packs deleted.
//!
//! Up to data format 10 the file holds the records itself, so that 0.2.0 can read it. Releases before format 8 wrote full
//! snapshots, `DATA/snapshots/INDEX.snapshot`. Such a file is read, and replaced by the first checkpoint.

pub(in crate::raft) mod format;
pub(in crate::raft) mod incoming;
pub(in crate::raft) mod outgoing;
mod paced_file;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;

use self::{
    format::{Location, SnapshotItem, SnapshotWriter, read_items},
    paced_file::PacedFile,
};
use super::{
    closed_database::{Database, Name},
    data_dir::{DataDir, RESERVE_BYTES},
    database::{
        self,
        pairs::{self, Locations},
    },
    error::StorageError,
    files::{create_folder_durably, remove_durably, sync_folder},
    packs::{Pack, Packs, SavedRooms},
    state::{loader::Loader, view::StateView},
};
use crate::{
    raft::types::{SnapshotMeta, TypeConfig},
    registry::Format,
};

pub(in crate::raft) const CHECKPOINT: &str = "checkpoint";
/// The directory of full snapshots.
const FOLDER: &str = "snapshots";
const SUFFIX: &str = "snapshot";

/// A snapshot for openraft.
pub type Snapshot = openraft::alias::SnapshotOf<TypeConfig, StateView>;

/// A summary of a verified snapshot file.
#[derive(Debug, Clone, Default)]
pub(in crate::raft) struct SnapshotFile {
    pub(in crate::raft) path: PathBuf,
    pub(in crate::raft) meta: SnapshotMeta,
    /// The size of its records and locations.
    pub(in crate::raft) bytes: u64,
    /// Whether it is a full snapshot with rooms.
    has_room_bytes: bool,
    pub(super) database: Option<Arc<Database>>,
}

impl SnapshotFile {
    /// Verifies a file, and also returns the packs that it refers to. Blocks on I/O.
    fn verify(path: &Path) -> io::Result<(Self, BTreeSet<u64>)> {
        let mut file = File::open(path)?;
        let mut packs = BTreeSet::new();
        let mut room_bytes = 0;
        let mut stored = None;
        let meta = read_items(&mut file, &mut |item| {
            match item {
                SnapshotItem::RoomLocation { location, .. } => packs.extend([location.pack]),
                SnapshotItem::RoomBytes { bytes, .. } => room_bytes += bytes.len() as u64,
                SnapshotItem::Database { database, packs: named } => {
                    stored = Some(database);
                    packs.extend(named);
                }
                _ => {}
            }
            Ok(())
        })?;
        let bytes = file.metadata()?.len() - room_bytes + stored.as_ref().map_or(0, |database| database.bytes());
        Ok((Self { path: path.to_owned(), meta, bytes, has_room_bytes: room_bytes > 0, database: stored }, packs))
    }

    /// Whether a state of this format is stored in another way.
    pub(in crate::raft) fn is_outdated(&self, format: Format) -> bool {
        self.has_room_bytes || (self.database.is_none() && is_stored_in_sled(format))
    }
}

/// What is known about the snapshot on disk.
#[derive(Debug, Clone, Default)]
pub(in crate::raft) struct SnapshotStatus {
    pub(in crate::raft) current: Option<SnapshotFile>,
    /// Whether it must be replaced because it, or a room that it refers to, was found damaged.
    pub(in crate::raft) is_damaged: bool,
    /// Why the last attempt to write one failed.
    pub(in crate::raft) postponed: Option<String>,
}

#[derive(Debug)]
pub(in crate::raft) struct Snapshots {
    pub(super) dir: Arc<DataDir>,
    pub(in crate::raft) packs: Arc<Packs>,
    /// The lock also serializes writing.
    kept: Mutex<Kept>,
    status: Mutex<SnapshotStatus>,
}

/// The files that must not be deleted.
#[derive(Debug, Default)]
struct Kept {
    /// Those that a checkpoint on disk may refer to.
    packs: BTreeMap<u64, Arc<Pack>>,
    databases: Vec<Name>,
    /// The database that the next checkpoint updates.
    spare: Option<Arc<Database>>,
}

impl Snapshots {
    /// Removes unfinished files that a crash left. Blocks on I/O.
    pub(in crate::raft) fn open(data_dir: &Path) -> io::Result<Self> {
        let dir = DataDir::new(data_dir);
        let packs = Arc::new(Packs::open(Arc::clone(&dir))?);
        let folder = dir.path.join(FOLDER);
        create_folder_durably(&folder)?;
        create_folder_durably(&dir.path.join(database::FOLDER))?;
        remove_durably(&dir.path.join(CHECKPOINT).with_extension("tmp"))?;
        files(&folder, "tmp")?.iter().try_for_each(fs::remove_file)?;
        // An earlier process may have died between renaming a snapshot and syncing the directory.
        sync_folder(&folder)?;
        sync_folder(&dir.path)?;
        Ok(Self { dir, packs, kept: Mutex::default(), status: Mutex::default() })
    }

    /// Returns the path of the newest snapshot. Blocks on I/O.
    pub(super) fn newest(&self) -> io::Result<Option<PathBuf>> {
        let checkpoint = self.dir.path.join(CHECKPOINT);
        Ok(if checkpoint.try_exists()? { Some(checkpoint) } else { files(&self.dir.path.join(FOLDER), SUFFIX)?.pop() })
    }

    /// Verifies the snapshot that an earlier process left, and makes it the current one. Blocks on I/O.
    pub(super) fn adopt(&self, path: &Path) -> Result<(), StorageError> {
        let (file, packs) = self.verify(path)?;
        let packs = packs.into_iter().map(|number| (number, self.packs.pin(number))).collect();
        let databases = file.database.iter().map(|database| database.name).collect();
        *self.kept.lock() = Kept { packs, databases, spare: None };
        self.status.lock().current = Some(file);
        Ok(())
    }

    fn verify(&self, path: &Path) -> Result<(SnapshotFile, BTreeSet<u64>), StorageError> {
        let (file, packs) = SnapshotFile::verify(path).map_err(|error| StorageError::unreadable(path, &error))?;
        file.database.iter().try_for_each(|database| database.verify(&self.dir))?;
        Ok((file, packs))
    }

    /// Reads the state of the current snapshot. Blocks on I/O.
    pub(super) fn load(&self) -> io::Result<StateView> {
        let Some(file) = self.status().current else { return Ok(StateView::default()) };
        let Some(database) = file.database else { return Loader::load(Arc::clone(&self.packs), &file.path) };
        let loader = Loader::new(Arc::clone(&self.packs), SavedRooms::default());
        let outcome = loader.load_database(&database, &self.dir, file.meta.into());
        let (state, copy) = outcome.inspect_err(|_| drop(self.remove_replaced()))?;
        // On a full disk, the log needs the space first.
        self.kept.lock().spare = self.dir.require_free(RESERVE_BYTES).ok().map(|()| Arc::new(copy));
        self.remove_replaced().map(|()| state)
    }

    pub(in crate::raft) fn status(&self) -> SnapshotStatus {
        self.status.lock().clone()
    }

    pub(super) fn note_damage(&self) {
        self.status.lock().is_damaged = true;
    }

    /// Verifies the current snapshot, and has it replaced if it is damaged. Blocks on I/O.
    pub(in crate::raft) fn scrub(&self) {
        let _writing = self.kept.lock();
        if let Some(current) = self.status().current
            && let Err(StorageError::Damaged { path, detail }) = self.verify(&current.path)
        {
            tracing::error!(file = %path.display(), detail, "this node's Raft snapshot is damaged: another is made");
            self.note_damage();
        }
    }

    /// Makes `view` the snapshot on disk, unless that is newer. After an error the former one is intact. Blocks on I/O.
    pub(in crate::raft) fn write(&self, view: &StateView) -> io::Result<()> {
        let mut kept = self.kept.lock();
        let last = view.applied.last_applied;
        let former = self.status().current.unwrap_or_default();
        if former.meta.last_log_id > last {
            return Ok(());
        }
        let path = self.dir.path.join(CHECKPOINT);
        self.status.lock().is_damaged = false;
        let file = self.replace(&path, view, &mut kept).inspect_err(|error| {
            // If this fails, the next attempt or start removes them.
            let _ = (fs::remove_file(path.with_extension("tmp")), self.remove_unused(&kept));
            self.status.lock().postponed = Some(error.to_string());
        })?;
        tracing::info!(index = last.map_or(0, |log_id| log_id.index), bytes = file.bytes, "made a Raft snapshot");
        kept.spare = former.database.filter(|database| !database.is_wasteful_for(file.bytes));
        {
            let mut status = self.status.lock();
            status.current = Some(file);
            status.postponed = None;
        }
        self.remove_unused(&kept)
    }

    fn replace(&self, path: &Path, view: &StateView, kept: &mut Kept) -> io::Result<SnapshotFile> {
        let expected = if kept.spare.is_some() { 0 } else { view.registry.record_bytes() };
        self.dir.require_free(expected + RESERVE_BYTES.min(expected))?;
        let temporary = path.with_extension("tmp");
        let mut writer = SnapshotWriter::new(PacedFile::create(&temporary, &self.dir)?, &view.meta())?;
        let (mut needed, mut locations) = (BTreeMap::new(), Locations::new());
        for room in view.rooms.iter() {
            let extent = self.packs.write(room)?;
            let Location { pack, offset } = extent.location();
            needed.insert(pack, Arc::clone(&extent.pack));
            locations.entry(pack).or_default().push((room.index, offset));
        }
        if is_stored_in_sled(view.registry.format()) {
            let database = Arc::new(self.write_database(view, &locations, kept)?);
            writer.push(&SnapshotItem::Database { database, packs: locations.into_keys().collect() })?;
        } else {
            view.registry.records().try_for_each(|record| writer.push(&SnapshotItem::Record(record)))?;
            for (pack, rooms) in locations {
                pairs::location_items(pack, &rooms).try_for_each(|item| writer.push(&item))?;
            }
        }
        self.packs.sync()?;
        writer.end()?.into_inner()?.sync()?;
        let (file, _) = SnapshotFile::verify(&temporary)?;
        self.dir.check_open()?;
        // Until the directory is synced, a crash may leave either checkpoint.
        let databases: Vec<_> = file.database.iter().map(|database| database.name).collect();
        kept.packs.extend(needed.clone());
        kept.databases.extend(&databases);
        fs::rename(&temporary, path)?;
        self.dir.sync_folder("")?;
        *kept = Kept { packs: needed, databases, spare: None };
        Ok(SnapshotFile { path: path.to_owned(), ..file })
    }

    /// Updates the spare database, or a copy of the current one. A new database takes less space, and much more time.
    fn write_database(&self, view: &StateView, locations: &Locations, kept: &mut Kept) -> io::Result<Database> {
        let write = |name| Database::write(&self.dir, name, &mut pairs::of(&view.registry, locations));
        let is_intact = |database: &Arc<Database>| database.verify(&self.dir).is_ok();
        let copy = || {
            let current = self.status().current?.database.filter(is_intact)?;
            current.copy(&self.dir, |from, to| PacedFile::copy(from, to, &self.dir)).ok()
        };
        let base = kept.spare.take().filter(is_intact).map(|spare| spare.name).or_else(copy);
        match base.map(write) {
            Some(Ok(database)) if !database.is_wasteful_for(database.bytes()) => Ok(database),
            _ => self.remove_unused(kept).and_then(|()| self.dir.check_open()).and_then(|()| write(Name::new())),
        }
    }

    /// Deletes the packs, databases and full snapshots that the current snapshot replaces. Blocks on I/O.
    pub(super) fn remove_replaced(&self) -> io::Result<()> {
        self.remove_unused(&self.kept.lock())
    }

    fn remove_unused(&self, kept: &Kept) -> io::Result<()> {
        self.packs.remove_unused();
        let spare = kept.spare.iter().map(|spare| spare.name);
        database::remove_others(&self.dir, &spare.chain(kept.databases.clone()).collect::<Vec<_>>())?;
        let Some(current) = self.status().current else { return Ok(()) };
        let full = files(&self.dir.path.join(FOLDER), SUFFIX)?;
        full.iter().filter(|path| **path != current.path).try_for_each(|path| remove_durably(path))
    }
}

fn is_stored_in_sled(format: Format) -> bool {
    format >= Format::Eleventh
}

/// Returns the files with this extension, sorted by name.
fn files(folder: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let files = fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path()));
    let mut files = files.collect::<io::Result<Vec<_>>>()?;
    files.retain(|path| path.extension().is_some_and(|found| found == extension));
    files.sort();
    Ok(files)
}
