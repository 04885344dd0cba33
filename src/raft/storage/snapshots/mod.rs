//! The Raft snapshot on a node's own disk.
//!
//! It is a checkpoint, `DATA/checkpoint`, which refers to the packs. Releases before data format 8 wrote full snapshots,
//! `DATA/snapshots/INDEX.snapshot`. As a migration, such a file is read, and replaced by the first checkpoint.
//!
//! The order of writing is: sync the packs and the new file, verify the file, rename it, sync its directory. Only then
//! are older snapshots and their packs deleted.

pub(in crate::raft) mod format;
pub(in crate::raft) mod incoming;
pub(in crate::raft) mod outgoing;
mod paced_file;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;

use self::{
    format::{SnapshotItem, SnapshotWriter, read_items},
    paced_file::PacedFile,
};
use super::{
    data_dir::{DataDir, RESERVE_BYTES},
    files::{create_folder_durably, remove_durably, sync_folder},
    packs::{Pack, Packs},
    state::view::StateView,
};
use crate::{
    raft::types::{SnapshotMeta, TypeConfig},
    registry::RecordKind,
    util::open_files::shortage,
};

pub(super) const CHECKPOINT: &str = "checkpoint";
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
    /// Its size, without any room snapshots.
    pub(in crate::raft) bytes: u64,
    /// Whether it is a full snapshot with rooms.
    pub(in crate::raft) has_room_bytes: bool,
    rooms: u64,
}

impl SnapshotFile {
    /// Verifies a file, and also returns the packs that it refers to. Blocks on I/O.
    fn verify(path: &Path) -> io::Result<(Self, BTreeSet<u64>)> {
        let mut file = File::open(path)?;
        let mut packs = BTreeSet::new();
        let mut room_bytes = 0;
        let mut rooms = 0;
        let meta = read_items(&mut file, &mut |item| {
            match item {
                SnapshotItem::RoomLocation { location, .. } => packs.extend([location.pack]),
                SnapshotItem::RoomBytes { bytes, .. } => room_bytes += bytes.len() as u64,
                SnapshotItem::Record(record) if record.kind == RecordKind::Room => rooms += 1,
                _ => {}
            }
            Ok(())
        })?;
        let bytes = file.metadata()?.len() - room_bytes;
        Ok((Self { path: path.to_owned(), meta, bytes, has_room_bytes: room_bytes > 0, rooms }, packs))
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
    /// The packs that a checkpoint on disk may refer to. The lock also serializes writing.
    pinned: Mutex<BTreeMap<u64, Arc<Pack>>>,
    status: Mutex<SnapshotStatus>,
}

impl Snapshots {
    /// Removes unfinished files that a crash left. Blocks on I/O.
    pub(in crate::raft) fn open(data_dir: &Path) -> io::Result<Self> {
        let dir = DataDir::new(data_dir);
        let packs = Arc::new(Packs::open(Arc::clone(&dir))?);
        let folder = dir.path.join(FOLDER);
        create_folder_durably(&folder)?;
        remove_durably(&dir.path.join(CHECKPOINT).with_extension("tmp"))?;
        files(&folder, "tmp")?.iter().try_for_each(fs::remove_file)?;
        // An earlier process may have died between renaming a snapshot and syncing the directory.
        sync_folder(&folder)?;
        sync_folder(&dir.path)?;
        Ok(Self { dir, packs, pinned: Mutex::default(), status: Mutex::default() })
    }

    /// Returns the path of the newest snapshot. Blocks on I/O.
    pub(super) fn newest(&self) -> io::Result<Option<PathBuf>> {
        let checkpoint = self.dir.path.join(CHECKPOINT);
        Ok(if checkpoint.try_exists()? { Some(checkpoint) } else { files(&self.dir.path.join(FOLDER), SUFFIX)?.pop() })
    }

    /// Verifies the snapshot that an earlier process left, and makes it the current one. Blocks on I/O.
    pub(super) fn adopt(&self, path: &Path) -> io::Result<()> {
        let (file, packs) = SnapshotFile::verify(path)?;
        self.pinned.lock().extend(packs.into_iter().map(|number| (number, self.packs.pin(number))));
        self.status.lock().current = Some(file);
        Ok(())
    }

    pub(in crate::raft) fn status(&self) -> SnapshotStatus {
        self.status.lock().clone()
    }

    pub(super) fn note_damage(&self) {
        self.status.lock().is_damaged = true;
    }

    /// Verifies the current snapshot, and has it replaced if it is damaged. Blocks on I/O.
    pub(in crate::raft) fn scrub(&self) {
        let _writing = self.pinned.lock();
        if let Some(SnapshotFile { path, .. }) = self.status().current
            && let Err(error) = SnapshotFile::verify(&path)
            && shortage(&error.to_string()).is_none()
        {
            tracing::error!(file = %path.display(), %error, "this node's Raft snapshot is damaged: another is made");
            self.note_damage();
        }
    }

    /// Makes `view` the snapshot on disk, unless that is newer. After an error the former one is intact. Blocks on I/O.
    pub(in crate::raft) fn write(&self, view: &StateView) -> io::Result<()> {
        let mut pinned = self.pinned.lock();
        let last = view.applied.last_applied;
        if self.status().current.is_some_and(|current| current.meta.last_log_id > last) {
            return Ok(());
        }
        let index = last.map_or(0, |log_id| log_id.index);
        let path = self.dir.path.join(CHECKPOINT);
        self.status.lock().is_damaged = false;
        let file = self.replace(&path, view, &mut pinned).inspect_err(|error| {
            // If this fails, the next attempt or start removes the file.
            let _ = fs::remove_file(path.with_extension("tmp"));
            self.status.lock().postponed = Some(error.to_string());
        })?;
        tracing::info!(index, bytes = file.bytes, "made a Raft snapshot");
        {
            let mut status = self.status.lock();
            status.current = Some(file);
            status.postponed = None;
        }
        self.remove_replaced()
    }

    fn replace(
        &self,
        path: &Path,
        view: &StateView,
        pinned: &mut BTreeMap<u64, Arc<Pack>>,
    ) -> io::Result<SnapshotFile> {
        let expected = self.expected_bytes(view);
        self.dir.require_free(expected + RESERVE_BYTES.min(expected))?;
        let temporary = path.with_extension("tmp");
        let mut writer = SnapshotWriter::new(PacedFile::create(&temporary, &self.dir)?, &view.meta())?;
        let needed = self.write_items(view, &mut writer)?;
        self.packs.sync()?;
        writer.end()?.into_inner()?.sync()?;
        let (file, _) = SnapshotFile::verify(&temporary)?;
        self.dir.check_open()?;
        // Until the directory is synced, a crash may leave either checkpoint.
        pinned.extend(needed.clone());
        fs::rename(&temporary, path)?;
        self.dir.sync_folder("")?;
        *pinned = needed;
        Ok(SnapshotFile { path: path.to_owned(), ..file })
    }

    /// Estimates the size of the next snapshot from the current one.
    fn expected_bytes(&self, view: &StateView) -> u64 {
        let current = self.status().current.unwrap_or_default();
        let remaining = current.rooms.min(view.registry.room_count() as u64);
        current.bytes / current.rooms.max(1) * remaining
    }

    /// Returns the packs that the items refer to.
    fn write_items(
        &self,
        view: &StateView,
        writer: &mut SnapshotWriter<impl Write>,
    ) -> io::Result<BTreeMap<u64, Arc<Pack>>> {
        view.registry.records().try_for_each(|record| writer.push(&SnapshotItem::Record(record)))?;
        let mut needed = BTreeMap::new();
        for room in view.rooms.iter() {
            let extent = self.packs.write(room)?;
            needed.insert(extent.location().pack, Arc::clone(&extent.pack));
            writer.push(&SnapshotItem::RoomLocation { index: room.index, location: extent.location() })?;
        }
        Ok(needed)
    }

    /// Deletes unused packs, and the full snapshots that the current snapshot replaces. Blocks on I/O.
    pub(super) fn remove_replaced(&self) -> io::Result<()> {
        self.packs.remove_unused();
        let Some(current) = self.status().current else { return Ok(()) };
        let full = files(&self.dir.path.join(FOLDER), SUFFIX)?;
        full.iter().filter(|path| **path != current.path).try_for_each(|path| remove_durably(path))
    }
}

/// Returns the files with this extension, sorted by name.
fn files(folder: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let files = fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path()));
    let mut files = files.collect::<io::Result<Vec<_>>>()?;
    files.retain(|path| path.extension().is_some_and(|found| found == extension));
    files.sort();
    Ok(files)
}
